// Package readahead fetches the bytes of files before programs ask for them.
//
// Sequences sorts the reads through one handle into sequences, and decides how far ahead of each one to read. Cache
// fetches those bytes in steps of 1 MiB, and keeps them until they are read. It also fetches a step to which scattered
// reads keep returning. A Loan passes cached bytes on without a copy.
//
// A read calls Sequences.NoteRead, loads the file's map, and gives it to Cache.ReadAhead. It then asks Cache.Read for
// each extent. It reads the missing bytes itself, and reports a small read of that kind to Cache.NoteMiss.
//
// The package knows extents, but no file's present map. Extents never change, so cached bytes are never stale.
//
// The lock order is Sequences.mu, Sequence.mu, Cache.mu. Only Options.Start and Options.RoundTrip are called under a
// lock.
package readahead

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// Pusher puts fetched steps into the kernel's cache, which saves a narrow reader most of its requests. A reader is
// narrow if the kernel sends its reads in small requests.
type Pusher interface {
	// PushStep pushes some of data, the bytes of e at file offset off, and returns their number. It must report them to
	// s.NotePushed before the kernel gets them, and must not use data after it returns.
	PushStep(s *Sequence, ino meta.Ino, e extent.Extent, off int64, data []byte) (pushed int64)
}

// ReadAhead starts to fetch the steps that are due after the read r of the sequence s, and does not wait for them. m is
// the file's map from r on. If the reader is narrow (see Pusher) and pusher is not nil, pusher gets each step that
// arrives.
func (c *Cache) ReadAhead(s *Sequence, ino meta.Ino, m extent.Map, r meta.ByteRange, pusher Pusher) {
	steady, narrow := s.isSteady()
	var afterFetch afterFetchFunc
	if narrow && pusher != nil {
		afterFetch = func(e extent.Extent, step *cachedStep) {
			off := e.Off + int64(step.span.First-e.Span.First)*blockstore.Size
			c.noteConsumed(step, int(pusher.PushStep(s, ino, e, off, step.data)))
		}
	}

	for _, e := range m {
		// Inline bytes need no fetch, and the read itself fetches the pieces that end within its range.
		readEndsInside := r.Off < r.End && r.End < e.End()
		if e.Inline != "" || (e.Off < r.End && !readEndsInside) {
			continue
		}

		// Reading ahead saves less on this peer's own disk, so it is done only for a steady reader.
		local := c.isLocal(e)
		if local && !steady {
			continue
		}
		if !s.requestAhead(c, ino, e, local && !narrow, afterFetch) {
			return
		}
	}
}

// isLocal reports whether this peer stores e.
func (c *Cache) isLocal(e extent.Extent) bool { return slices.Contains(e.Holders(), c.opts.Self) }
