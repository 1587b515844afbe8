package vfs

import (
	"context"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/vfs/readahead"
	"dfs/net/cluster"
)

// A reader is narrow if the kernel sends its sequential reads in small requests, one for every 128 KiB. That is so in
// every mount but those of root, because only root can let the kernel read ahead in large requests. For a narrow reader
// the daemon pushes each step that it has read ahead into the kernel's cache (push.go has the rules).
//
// The first page of each step is left out. The kernel's request for that page tells how far the reader has come, and is
// answered from the read-ahead cache.

// With large requests, the kernel reads two windows after each seek, and the program waits for them. So readers of a
// file of distantFileMinBytes or more are made narrow if its peers are distantRTT away.
const (
	distantFileMinBytes = 16 << 20
	distantRTT          = 10 * time.Millisecond
)

// isDistant reports whether the file st is large, and even its nearest peer is distantRTT away. It judges by the extent
// in the middle, because a local cache often has only the file's header.
func (f *FS) isDistant(st *meta.Inode) bool {
	if st.Size < distantFileMinBytes {
		return false
	}

	var m extent.Map
	err := f.withNewest(func(v meta.View) (err error) {
		m, err = v.ExtentsFrom(st.Ino, st.Size/2, 1)
		return err
	})
	return err == nil && len(m) > 0 && f.isRemote(m[0]) && roundTripTo(m[0], f.opts.Distance) >= distantRTT
}

// roundTripTo returns the round trip to the nearest other peer that stores e, or 0 if none is known.
func roundTripTo(e extent.Extent, distance func(cluster.PeerID) time.Duration) (shortest time.Duration) {
	for _, p := range e.Holders() {
		if trip := distance(p); trip > 0 && (shortest == 0 || trip < shortest) {
			shortest = trip
		}
	}
	return shortest
}

var _ readahead.Pusher = (*cachePusher)(nil)

// PushStep pushes a step that was read ahead for s, and returns the number of pushed bytes. data has the bytes of e at
// file offset off.
func (c *cachePusher) PushStep(
	s *readahead.Sequence, ino meta.Ino, e extent.Extent, off int64, data []byte,
) int64 {
	page := int64(c.fs.opts.PageBytes)

	// The range has whole pages only, and leaves out the step's first page.
	from, to := (off/page+1)*page, min(off+int64(len(data)), e.ValidEnd())/page*page
	if to-from < readahead.SmallReadBytes {
		return 0
	}

	var pushedBytes int64
	c.pushWith(ino, func(ctx context.Context, n *node) (int64, []byte, error) {
		if same, err := c.stillMapsTo(ctx, n, e, from, to); err != nil || !same {
			return 0, nil, err
		}
		pushedBytes = to - from
		s.NotePushed(pushedBytes)
		return from, data[from-off : to-off], nil
	})
	return pushedBytes
}

// stillMapsTo reports whether a read of [from, to) would now return the bytes of e.
func (c *cachePusher) stillMapsTo(
	ctx context.Context, n *node, e extent.Extent, from, to int64,
) (bool, error) {
	var m extent.Map
	var st meta.Inode
	var viewIndex uint64
	mergeCount := c.fs.mergeCounts.count(n.ino)
	_, err := c.fs.coherence.Read(ctx, coherence.Bytes(n.ino), func(v meta.View) (err error) {
		viewIndex = v.Index()
		if st, err = v.Stat(n.ino); err == nil {
			m, err = piecesToRead(v, &st, from, to-from, 0)
		}
		return err
	})

	// The file may have changed since the step was fetched. One piece must still cover the whole range, with the same
	// blocks as e.
	if err != nil || len(m) != 1 || st.Size < to || m[0].Off > from || m[0].ValidEnd() < to {
		return false, err
	}
	if m[0].Block(from) != e.Block(from) {
		return false, nil
	}

	// The file has no unflushed bytes during a push, but the view may still lack a commit.
	overlay, err := c.fs.overlayOf(ctx, n, viewIndex, st, from, to-from)
	return len(overlay.Committed) == 0 && mergeCount == c.fs.mergeCounts.count(n.ino), err
}
