package vfs

import (
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/readahead"
)

// piecesToRead returns the pieces of the file st that hold n bytes at off, and ahead further bytes for the read-ahead.
// A piece is an entry of the file's map: a run of blocks in one extent. Adjacent pieces of an extent are joined.
func piecesToRead(v meta.View, st *meta.Inode, off, n, ahead int64) (extent.Map, error) {
	if ahead > 0 { // a step is fetched only once, so the last one needs all its pieces
		ahead += readahead.StepBytes
	}
	if n = min(off+n+ahead, st.Size) - off; n <= 0 { // the map has nothing beyond the committed size
		return nil, nil
	}
	m, err := v.Extents(st.Ino, off, n)
	return m.Joined(), err
}
