package writeback

import "dfs/fs/meta"

// JournaledWrites is a copy of uncommitted changes of a file: bytes, a size and attributes. It comes from a KindChanges
// record after a crash (ReadChanges), or from a flush whose bytes must go into another file (File.Changes).
type JournaledWrites struct {
	Ino    meta.Ino
	Writer uint64 // the session that wrote the record
	number uint64 // of the record
	set    changeSet
}

// WithoutAttrs returns the changes without their attributes.
func (w JournaledWrites) WithoutAttrs() JournaledWrites {
	w.set.attrs.Mask = 0
	return w
}

// ForInode returns the changes that are still to be applied to the file st. These lack the attributes if a commit that
// names their record has set newer ones before the crash.
func (w JournaledWrites) ForInode(st meta.Inode) JournaledWrites {
	if number, _ := st.Record(); number == w.number {
		return w.WithoutAttrs()
	}
	return w
}

// Each calls fn for each run of written bytes, in the order of their offsets.
func (w JournaledWrites) Each(fn func(off int64, data []byte)) {
	for _, run := range w.set.bytes.allRuns() {
		fn(run.off, run.data)
	}
}

// Commit returns an op that gives the file st the new size, times and attributes. The op has no extents.
func (w JournaledWrites) Commit(st meta.Inode) meta.Commit {
	c := w.ForInode(st).set
	op := meta.Commit{
		Ino:      w.Ino,
		TruncGen: st.TruncGen,
		End:      c.extendTo,
		Mtime:    c.mtime,
		Attrs:    c.attrs,
		Time:     max(c.mtime, c.attrs.Time),
	}
	op.Attrs.Ino = w.Ino
	op.Attrs.Time = op.Time
	w.Each(func(off int64, data []byte) { op.End = max(op.End, off+int64(len(data))) })
	return op
}

// ChangesOfWrite returns the changes of one write.
func ChangesOfWrite(off int64, data []byte, mtime meta.Time) (r JournaledWrites) {
	r.set.bytes.write(off, data)
	r.set.mtime = mtime
	return r
}

// HasBytes reports whether the changes include written bytes.
func (w JournaledWrites) HasBytes() bool { return !w.set.bytes.empty() }

// Mtime returns the time of the last write, or 0.
func (w JournaledWrites) Mtime() meta.Time { return w.set.mtime }

// Attrs returns the attributes that the changes set.
func (w JournaledWrites) Attrs() meta.SetAttr { return w.set.attrs }

// AfterOthers returns the changes without the attributes that could undo a newer change of another mount. The mode and
// the owner stay if st shows that the other mount has changed something else. All other attributes are dropped.
// sessions lists this mount's sessions.
func (w JournaledWrites) AfterOthers(st meta.Inode, sessions []uint64) JournaledWrites {
	if !st.ChangedByOthers(sessions) || st.RightsSetByOthers(sessions...) {
		return w.WithoutAttrs()
	}
	w.set.attrs.Mask &= meta.SetRights
	return w
}

// Promised reports whether a close has reported success for changes of the flush.
func (fl *Flush) Promised() bool { return fl.promised }

// Late reports whether the flush has late changes (late.go).
func (fl *Flush) Late() bool { return fl.isLate() }

// Changes returns a copy of the flush's changes. Appended bytes without an offset are put at the end of a file that has
// the given size.
func (f *File) Changes(fl *Flush, size int64) JournaledWrites {
	r := JournaledWrites{Ino: f.Ino, set: changeSet{extendTo: fl.extendTo, mtime: fl.mtime, attrs: fl.attrs}}
	if len(fl.tail) > 0 {
		r.set.bytes.write(size, fl.tail)
	}
	for _, run := range fl.bytes.allRuns() {
		r.set.bytes.write(run.off, run.data)
	}
	if len(fl.movedAppends) > 0 {
		r.set.bytes.write(max(size, r.set.end()), fl.movedAppends)
	}
	return r
}
