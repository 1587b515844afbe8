package writeback

import "dfs/fs/meta"

// Each calls fn for each range of bytes in the record, in order.
func (r Replay) Each(fn func(off int64, data []byte)) {
	for _, run := range r.change.bytes.all() {
		fn(run.off, run.data)
	}
}

// Commit returns the op that gives the file st the size, the times and the attributes in the record, but no bytes.
func (r Replay) Commit(st meta.Inode) meta.Commit {
	c := r.Over(st).change
	op := meta.Commit{Ino: r.Ino, TruncGen: st.TruncGen, End: c.extend, Mtime: c.mtime, Attrs: c.attrs,
		Time: max(c.mtime, c.attrs.Time)}
	op.Attrs.Ino, op.Attrs.Time = r.Ino, op.Time
	r.Each(func(off int64, data []byte) { op.End = max(op.End, off+int64(len(data))) })
	return op
}
