package writeback

import "dfs/fs/meta"

// Changes is a copy of uncommitted changes of a file: bytes, a size and attributes. It comes from a KindChanges record
// after a crash (ReadChanges), or from a flush whose bytes must go into another file (File.Changes).
type Changes struct {
	Ino    meta.Ino
	Writer uint64 // the session that wrote the record
	number uint64 // of the record
	set    changeSet
}

// WithoutAttrs returns the changes without their attributes.
func (c Changes) WithoutAttrs() Changes {
	c.set.attrs.Mask = 0
	return c
}

// ForInode returns the changes that are still to be applied to the file st. These lack the attributes if a commit that
// names their record has set newer ones before the crash.
func (c Changes) ForInode(st meta.Inode) Changes {
	if number, _ := st.Record(); number == c.number {
		return c.WithoutAttrs()
	}
	return c
}

// ForEachRun calls fn for each run of written bytes, in the order of their offsets.
func (c Changes) ForEachRun(fn func(off int64, data []byte)) {
	for _, run := range c.set.bytes.allRuns() {
		fn(run.off, run.data)
	}
}

// Commit returns an op that gives the file st the new size, times and attributes. The op has no extents.
func (c Changes) Commit(st meta.Inode) meta.Commit {
	set := c.ForInode(st).set
	op := meta.Commit{
		Ino:      c.Ino,
		TruncGen: st.TruncGen,
		End:      set.extendTo,
		Mtime:    set.mtime,
		Attrs:    set.attrs,
		Time:     max(set.mtime, set.attrs.Time),
	}
	op.Attrs.Ino = c.Ino
	op.Attrs.Time = op.Time
	c.ForEachRun(func(off int64, data []byte) { op.End = max(op.End, off+int64(len(data))) })
	return op
}

// ChangesOfWrite returns the changes of one write.
func ChangesOfWrite(off int64, data []byte, mtime meta.Time) (c Changes) {
	c.set.bytes.write(off, data)
	c.set.mtime = mtime
	return c
}

// HasBytes reports whether the changes include written bytes.
func (c Changes) HasBytes() bool { return !c.set.bytes.empty() }

// Mtime returns the time of the last write, or 0.
func (c Changes) Mtime() meta.Time { return c.set.mtime }

// Attrs returns the attributes that the changes set.
func (c Changes) Attrs() meta.SetAttr { return c.set.attrs }

// AfterOthers returns the changes without the attributes that could undo a newer change of another mount. The mode and
// the owner stay if st shows that the other mount has changed something else. All other attributes are dropped.
// sessions lists this mount's sessions.
func (c Changes) AfterOthers(st meta.Inode, sessions []uint64) Changes {
	if !st.ChangedByOthers(sessions) || st.RightsSetByOthers(sessions...) {
		return c.WithoutAttrs()
	}
	c.set.attrs.Mask &= meta.SetRights
	return c
}

// Promised reports whether a close has reported success for changes of the flush.
func (fl *Flush) Promised() bool { return fl.promised }

// Late reports whether the flush has late changes (late.go).
func (fl *Flush) Late() bool { return fl.isLate() }

// Changes returns a copy of the flush's changes. Appended bytes without an offset are put at the end of a file that has
// the given size.
func (f *File) Changes(fl *Flush, size int64) Changes {
	c := Changes{Ino: f.Ino, set: changeSet{extendTo: fl.extendTo, mtime: fl.mtime, attrs: fl.attrs}}
	if len(fl.tail) > 0 {
		c.set.bytes.write(size, fl.tail)
	}
	for _, run := range fl.bytes.allRuns() {
		c.set.bytes.write(run.off, run.data)
	}
	if len(fl.movedAppends) > 0 {
		c.set.bytes.write(max(size, c.set.end()), fl.movedAppends)
	}
	return c
}
