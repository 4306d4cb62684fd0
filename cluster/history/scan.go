package history

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
)

// A Report says what a history holds and what it lacks.
type Report struct {
	Topics int   // that have an intact record
	Bytes  int64 // of data files and indexes

	DamagedBytes int64    // in data files that are not records, including an interrupted write
	DamagedFiles []string // names of the files that are damaged, truncated or missing
	// Unattributed says that no index covers some of the damage. Topics may then be missing
	// altogether, without being in Losses.
	Unattributed bool
	// Incomplete says that the history ends before its relay stopped: writes failed, or it is a
	// backup.
	Incomplete bool
	Losses     map[string]Loss // by topic
}

// A Loss says what is missing of one topic.
type Loss struct {
	Records   bool   // some are damaged or missing
	Newest    []byte // the extension of the newest of those, if the index has it
	Extension bool   // an intact record has lost its extension
	Tail      bool   // records may have followed of which nothing is known
}

// A scanner compares the data files with their indexes and the manifest, oldest first, and finds
// the newest whole record of each topic. It changes no file.
type scanner struct {
	*Journal
	report      Report
	newest      map[string]place // each topic's newest intact record
	unexplained place            // the newest damage that no index covers
}

func (j *Journal) scan(c *contents) (Report, error) {
	s := scanner{Journal: j, report: Report{Losses: map[string]Loss{}}, newest: map[string]place{}}
	if j.manifestDamaged {
		s.report.DamagedFiles = append(s.report.DamagedFiles, manifestName)
	}
	if err := j.dropCompacted(c); err != nil {
		return s.report, err
	}
	for i, f := range j.files {
		if i > 0 && f.number > j.files[i-1].number+1 {
			s.report.DamagedFiles = append(s.report.DamagedFiles, fmt.Sprintf("%08x-*", f.number-1))
			s.unexplained = place{f, 0}
		}
		if err := j.read(f, c); err != nil {
			return s.report, err
		}
		if err := s.scanFile(f, c); err != nil {
			return s.report, err
		}
	}
	if err := s.auditCompacted(c); err != nil {
		return s.report, err
	}
	s.report.Topics, s.report.Bytes = len(j.whole), j.DiskSize()
	s.report.Unattributed = s.unexplained.file != nil
	s.report.Incomplete = j.incomplete || len(j.unwritten) > 0
	for topic := range j.whole {
		if j.incomplete || s.report.Unattributed && s.newest[topic].before(s.unexplained) {
			s.lose(topic, func(l *Loss) { l.Tail = true })
		}
	}
	for _, topic := range j.unwritten {
		s.lose(topic, func(l *Loss) { l.Tail = true })
	}
	return s.report, nil
}

// dropCompacted forgets the oldest files if a release without side files has deleted them after a
// rollback. Such a release leaves their indexes behind, and its newest record is not indexed.
func (j *Journal) dropCompacted(c *contents) error {
	if len(j.files) == 0 || !j.files[0].missing {
		return nil
	}
	for _, f := range slices.Backward(j.files) {
		if err := j.read(f, c); err != nil {
			return err
		}
		var last span
		for at := range frames(c.data, f.mark) {
			last = at
		}
		if last.end == 0 {
			continue
		}
		_, indexed := c.extensions[idOf(c.data, last)]
		for !indexed && int64(last.end) > f.synced.Data && j.files[0].missing && j.files[0].indexed {
			j.compacted, j.files = append(j.compacted, j.files[0]), j.files[1:]
		}
		break
	}
	return nil
}

// auditCompacted reports the topics that vanished with those files. A crash also leaves the newest
// record unindexed, and then nothing has rewritten them. That shows only if the next file has an
// index: else it may follow later files that are deleted too.
func (s *scanner) auditCompacted(c *contents) error {
	if len(s.compacted) == 0 || !s.files[0].indexed {
		return nil
	}
	for _, f := range s.compacted {
		if err := s.read(f, c); err != nil {
			return err
		}
		for _, e := range c.entries {
			if _, goesOn := s.newest[e.Topic]; goesOn {
				continue
			}
			if e.Kind == Gone {
				delete(s.report.Losses, e.Topic)
			} else {
				s.lose(e.Topic, func(l *Loss) { l.Records, l.Newest = true, bytes.Clone(e.Extension) })
			}
		}
	}
	return nil
}

// slot is a range of a data file that holds a record, or held one.
type slot struct {
	span
	ExtendedRecord
	lost, indexed bool
}

func (s *scanner) scanFile(f *file, c *contents) error {
	indexDamaged := c.indexIntact < f.synced.Index
	slots, damaged := s.slots(f, c), false
	hasSideFiles := f.indexed || s.manifest != nil || s.manifestDamaged // a release without them writes no hints
	end := 0
	for _, x := range slots {
		if x.Kind > Gone {
			return fmt.Errorf("%w: %s has a record of kind %d; run the release that wrote it", ErrNewerFormat, f.name(), x.Kind)
		}
		lacksOnlyHint := x.start-end == hintSize && (x.indexed || x.lost)
		if x.start > end && !lacksOnlyHint {
			s.unexplained = place{f, int64(end)}
		}
		damaged = damaged || x.start > end || x.lost
		mayHaveLostHint := hasSideFiles && x.start > end
		end = max(end, x.end)
		lacksExtension := !x.indexed && !x.lost && (indexDamaged || mayHaveLostHint || isHinted(c.data, x.start))
		s.scanSlot(&x, place{f, int64(x.start)}, lacksExtension)
	}
	if int64(end) < f.synced.Data {
		damaged, s.unexplained = true, place{f, int64(end)}
	}
	if damaged {
		s.report.DamagedFiles = append(s.report.DamagedFiles, f.name())
	}
	if indexDamaged {
		s.report.DamagedFiles = append(s.report.DamagedFiles, indexPrefix+f.name())
	}
	f.sealed = damaged || indexDamaged || f.missing
	return nil
}

// slots returns a file's intact and lost records in order, and sets its sizes. What follows
// f.synced afterwards is the rest of an interrupted write, and counts as never written.
func (s *scanner) slots(f *file, c *contents) (slots []slot) {
	intact := map[recordID]bool{}
	var blanks []span
	s.report.DamagedBytes += int64(len(c.data))
	for at, r := range frames(c.data, f.mark) {
		id := idOf(c.data, at)
		_, indexed := c.extensions[id]
		slots = append(slots, slot{span: at, ExtendedRecord: ExtendedRecord{Record: r}, indexed: indexed})
		intact[id], f.size = true, int64(at.end)
		s.report.DamagedBytes -= int64(at.end - at.start)
		if r.Kind == blank {
			blanks = append(blanks, at)
		}
	}
	f.synced.Data = max(f.synced.Data, f.size)
	if s.manifest == nil || f != s.files[len(s.files)-1] {
		f.synced.Data = max(f.synced.Data, int64(len(c.data)))
	}
	for _, e := range c.entries {
		if s.manifest != nil && int64(e.id.start) >= f.synced.Data {
			break
		}
		f.synced.Index = max(f.synced.Index, int64(e.at.end))
		f.synced.Data = max(f.synced.Data, int64(e.id.end))
		if !intact[e.id] && !within(blanks, e.id.start) {
			slots = append(slots, slot{span: e.id.span, ExtendedRecord: e.ExtendedRecord, lost: true})
		}
	}
	slices.SortStableFunc(slots, func(a, b slot) int { return cmp.Compare(a.start, b.start) })
	return slots
}

// within reports whether one of the ascending spans contains an offset.
func within(spans []span, offset int) bool {
	i, _ := slices.BinarySearchFunc(spans, offset+1, func(s span, end int) int { return cmp.Compare(s.end, end) })
	return i < len(spans) && spans[i].start <= offset
}

func (s *scanner) scanSlot(x *slot, at place, lacksExtension bool) {
	_, known := s.whole[x.Topic]
	switch {
	case x.Kind == blank:
		return
	case x.lost && x.Kind == Gone: // the topic stays until it expires again
		return
	case x.lost:
		s.lose(x.Topic, func(l *Loss) { l.Records, l.Newest = true, bytes.Clone(x.Extension) })
		return
	case x.Kind != More:
		delete(s.report.Losses, x.Topic)
	case !known:
		s.lose(x.Topic, func(l *Loss) { l.Records = true })
	}
	if lacksExtension && x.Kind != Gone {
		s.lose(x.Topic, func(l *Loss) { l.Extension = true })
	}
	s.newest[x.Topic] = at
	s.track(&x.Record, at)
}

func (s *scanner) lose(topic string, change func(*Loss)) {
	l := s.report.Losses[topic]
	change(&l)
	s.report.Losses[topic] = l
}
