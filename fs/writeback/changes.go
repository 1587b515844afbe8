package writeback

import "dfs/fs/meta"

// JournaledWrites has the contents of a KindChanges record, for the daemon that follows a crash.
type JournaledWrites struct {
	Ino    meta.Ino
	Writer uint64 // session that wrote it
	number uint64
	set    changeSet
}

// WithoutAttrs returns w without its attributes.
func (w JournaledWrites) WithoutAttrs() JournaledWrites {
	w.set.attrs.Mask = 0
	return w
}

// ForInode returns w for the file st. If a commit has set newer attributes before the crash, w loses its own.
func (w JournaledWrites) ForInode(st meta.Inode) JournaledWrites {
	if number, _ := st.Record(); number == w.number {
		return w.WithoutAttrs()
	}
	return w
}

// Each calls fn for each range of bytes in the record, in order.
func (w JournaledWrites) Each(fn func(off int64, data []byte)) {
	for _, run := range w.set.bytes.allRuns() {
		fn(run.off, run.data)
	}
}

// Commit returns the op that gives the file st the size, the times and the attributes in the record, but no bytes.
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

// HasBytes reports whether w writes any.
func (w JournaledWrites) HasBytes() bool { return !w.set.bytes.empty() }

// Mtime returns the time of the last write in w, or 0.
func (w JournaledWrites) Mtime() meta.Time { return w.set.mtime }

// Attrs returns the attributes that w sets.
func (w JournaledWrites) Attrs() meta.SetAttr { return w.set.attrs }

// AfterOthers returns w for a file that another mount has changed since. Of its attributes w keeps only the rights, and
// only if st proves that the change was of another kind.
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

// Changes returns a copy of the flush's changes. Appended bytes without an offset follow the given size.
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
