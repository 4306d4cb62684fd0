package history

// DeleteOldest makes room on a full disk, without writing a record. It deletes only the files that no
// topic needs: the space of any other might go to another program before its topics are written again.
// It returns what EndSync does. No Sync may be under way.
func (j *Journal) DeleteOldest() (lost []string) {
	if len(j.redo.topics) > 0 { // a file that counts as unneeded may have their only copy
		return nil
	}
	unneeded := len(j.unneeded())
	if unneeded == 0 {
		return nil
	}
	// What replaces the deleted records must be durable first.
	s := j.newSync(unneeded)
	_ = s.Run() // the next write reports an error that lasts
	return j.EndSync(s)
}
