package writeback

import "dfs/fs/meta"

// Each calls fn for each range of bytes in the record, in order.
func (r RecordedChanges) Each(fn func(off int64, data []byte)) {
	for _, run := range r.change.bytes.allRuns() {
		fn(run.off, run.data)
	}
}

// Commit returns the op that gives the file st the size, the times and the attributes in the record, but no bytes.
func (r RecordedChanges) Commit(st meta.Inode) meta.Commit {
	c := r.ForInode(st).change
	op := meta.Commit{Ino: r.Ino, TruncGen: st.TruncGen, End: c.extend, Mtime: c.mtime, Attrs: c.attrs,
		Time: max(c.mtime, c.attrs.Time)}
	op.Attrs.Ino = r.Ino
	op.Attrs.Time = op.Time
	r.Each(func(off int64, data []byte) { op.End = max(op.End, off+int64(len(data))) })
	return op
}

// ChangesOfWrite returns the changes of one write.
func ChangesOfWrite(off int64, data []byte, mtime meta.Time) (r RecordedChanges) {
	r.change.bytes.write(off, data)
	r.change.mtime = mtime
	return r
}

// HasBytes reports whether r writes any.
func (r RecordedChanges) HasBytes() bool { return !r.change.bytes.empty() }

// Mtime returns the time of the last write in r, or 0.
func (r RecordedChanges) Mtime() meta.Time { return r.change.mtime }

// Attrs returns the attributes that r sets.
func (r RecordedChanges) Attrs() meta.SetAttr { return r.change.attrs }

// AfterOthers returns r for a file that another mount has changed since. Of its attributes r keeps only the rights, and
// only if st proves that the change was of another kind.
func (r RecordedChanges) AfterOthers(st meta.Inode, sessions []uint64) RecordedChanges {
	if !st.ChangedByOthers(sessions) || st.RightsSetByOthers(sessions...) {
		return r.WithoutAttrs()
	}
	r.change.attrs.Mask &= meta.SetRights
	return r
}

// Promised reports whether a close has reported success for changes of the flush.
func (fl *Flush) Promised() bool { return fl.closeAcked }

// Late reports whether the flush has late changes (late.go).
func (fl *Flush) Late() bool { return fl.isLate() }

// Changes returns a copy of the flush's changes. Appended bytes without an offset follow the given size.
func (f *File) Changes(fl *Flush, size int64) RecordedChanges {
	r := RecordedChanges{Ino: f.Ino, change: changeSet{extend: fl.extend, mtime: fl.mtime, attrs: fl.attrs}}
	if len(fl.tail) > 0 {
		r.change.bytes.write(size, fl.tail)
	}
	for _, run := range fl.bytes.allRuns() {
		r.change.bytes.write(run.off, run.data)
	}
	if len(fl.moved) > 0 {
		r.change.bytes.write(max(size, r.change.end()), fl.moved)
	}
	return r
}
