package history

import "os"

// Erase overwrites all records of topics that are no longer needed, so that nobody can read them on the disk. It reads every file. It
// also overwrites damage: that can be the rest of a record, if the process was killed while it overwrote it.
func (j *Journal) Erase(topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	erase := make(map[string]bool, len(topics))
	for _, topic := range topics {
		erase[topic] = true
	}
	var c contents
	for _, f := range j.files {
		if err := j.read(f, &c); err != nil {
			return err
		}
		obsolete := func(topic string, record span) bool {
			newest, known := j.whole[topic]
			return erase[topic] && (!known || place{f, int64(record.start)}.before(newest))
		}
		records := selectFrames(c.data, f.mark, obsolete)
		if err := f.overwrite(f.path, c.data, records); err != nil {
			return err
		}
		erased := map[span]bool{}
		for _, e := range c.entries {
			if obsolete(e.Topic, e.id.span) {
				erased[e.at] = true
			}
		}
		entries := selectFrames(c.index, f.mark, func(_ string, at span) bool { return erased[at] })
		if err := f.overwrite(f.indexPath(), c.index, entries); err != nil {
			return err
		}
	}
	return nil
}

// selectFrames returns the frames of a file that match, and its damaged ranges.
func selectFrames(b []byte, m mark, match func(topic string, at span) bool) (found []span) {
	end := 0 // of the last frame
	for at, r := range frames(b, m) {
		if at.start-end >= minFrame {
			found = append(found, span{end, at.start})
		}
		if end = at.end; match(r.Topic, at) {
			found = append(found, at)
		}
	}
	if len(b)-end >= minFrame {
		found = append(found, span{end, len(b)})
	}
	return found
}

// overwrite replaces frames, or damage, by blank frames, in b and on the disk.
func (f *file) overwrite(path string, b []byte, frames []span) error {
	if len(frames) == 0 {
		return nil
	}
	out, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer out.Close()
	for _, at := range frames {
		frame := b[at.start:at.end]
		copy(frame, f.mark[:])
		clear(frame[headSize:])
		writeHeader(frame)
		if _, err := out.WriteAt(frame, int64(at.start)); err != nil {
			return err
		}
	}
	return out.Sync()
}
