package vfs

import (
	"context"
	"errors"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
	"dfs/net/progress"
)

// A close in a new directory succeeds before its bytes are in the log. If this mount then loses its delegation, another
// one may write to the file first. The file keeps these newer bytes, and the older ones go into a conflict copy.

// conflict has bytes of one file that wait for their copy.
type conflict struct {
	ino, copy meta.Ino // copy is 0 until it is created
	attrs     meta.SetAttr
	rightsSet bool   // on the original; a further try must not undo a later chmod
	done      func() // called when the copy has the bytes, or can never get them
	// parts return the bytes that the copy still lacks, in order. So only one part is in memory at a time.
	parts []func(context.Context) (writeback.Replay, error)
}

const (
	conflictRetry = time.Second
	conflictTries = 600 // for errors that no wait is known to cure
)

func conflictOf(r writeback.Replay) *conflict {
	c := &conflict{ino: r.Ino, attrs: r.Attrs(), done: func() {}}
	if r.HasBytes() {
		c.parts = append(c.parts, func(context.Context) (writeback.Replay, error) { return r, nil })
	}
	return c
}

// Overtaken implements delegate.Options.Overtaken. The extents are copied, because their notes name the original file.
func (f *FS) Overtaken(ctx context.Context, commits []meta.Commit, wait bool, done func()) {
	c := &conflict{ino: commits[0].Ino, done: done}
	for _, op := range commits {
		c.attrs = c.attrs.Then(op.Attrs)
		for _, e := range op.Extents {
			c.parts = append(c.parts, func(ctx context.Context) (writeback.Replay, error) {
				data := make([]byte, e.End()-e.Off)
				err := f.readExtent(ctx, op.Ino, e, e.Off, data)
				// After op.End the block has older bytes of the file, and then padding.
				for n := len(data); n > 0 && e.Off+int64(n) > op.End && data[n-1] == 0; n-- {
					data = data[:n-1]
				}
				return writeback.ReplayOf(e.Off, data, op.Time), err
			})
		}
	}
	f.dropIfOpen(c.ino)
	if wait {
		f.copyNowOrLater(ctx, c)
	} else {
		f.copyLater(c)
	}
}

// copyNowOrLater makes a conflict copy. After an error it continues in the background.
func (f *FS) copyNowOrLater(ctx context.Context, c *conflict) {
	if f.copyConflict(ctx, c) == nil {
		c.done()
	} else if ctx.Err() == nil {
		f.copyLater(c)
	}
}

// copyLater makes a conflict copy in the background, and retries until Run ends.
func (f *FS) copyLater(c *conflict) {
	var try func(left int, last error)
	try = func(left int, last error) {
		started := f.tasks.start(func() {
			err := f.o.CutOff()
			if err == nil {
				if err = f.copyConflict(context.Background(), c); !mayPass(err) {
					left--
				}
			}
			if err != nil && left > 0 {
				time.Sleep(conflictRetry)
				try(left, err)
				return
			}
			if err != nil {
				f.o.Log.Error("bytes dropped: cannot make a conflict copy", "ino", c.ino, "err", err)
			}
			c.done()
		})
		if !started {
			f.o.Log.Error("a conflict copy is unfinished at the stop", "ino", c.ino, "err", last)
		}
	}
	try(conflictTries, fault.Closed)
}

// mayPass reports whether err can end when a peer returns, or when somebody makes room.
func mayPass(err error) bool {
	switch fault.KindOf(err) {
	case fault.Unreachable, fault.Timeout, fault.CutOff, fault.NoSpace, fault.Quota:
		return true
	}
	return false
}

// copyConflict returns when the bytes are changes of the copy, which are journaled and retried like those of any closed
// file. A file that was removed meanwhile gets no copy.
func (f *FS) copyConflict(ctx context.Context, c *conflict) error {
	ctx, cancel := progress.WithPatience(ctx, f.o.Stretch(f.o.FlushTimeout))
	defer cancel()
	if c.copy == 0 {
		if err := f.beginCopy(ctx, c); err != nil || c.copy == 0 {
			return err
		}
	}
	n := f.pin(c.copy)
	defer f.unpin(n)
	for len(c.parts) > 0 {
		r, err := c.parts[0](ctx)
		if err == nil {
			_, err = f.replay(ctx, n, r.WithoutAttrs())
		}
		if err != nil {
			return err
		}
		c.parts = c.parts[1:]
		if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil && len(c.parts) > 0 {
			return err
		}
	}
	return nil
}

// beginCopy gives the original file the rights in c, and creates the copy if one is needed. Only the owner may use the
// copy, because it lacks the ACL of the original.
func (f *FS) beginCopy(ctx context.Context, c *conflict) error {
	var st meta.Inode
	var names []meta.Entry
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(c.ino); err == nil {
			names, _, err = v.Names(c.ino)
		}
		return err
	})
	if errors.Is(err, fault.NotExist) {
		return nil
	} else if err != nil {
		return err
	}
	apply := func(op meta.Op) (meta.Result, error) { return f.proposer.ApplyUnreleased(ctx, op) }
	rights := c.attrs
	rights.Ino, rights.Mask = c.ino, rights.Mask&meta.SetRights
	if cluster, ok := f.store.(level.Source); ok && cluster.Level() >= level.Homes && rights.Mask != 0 && !c.rightsSet {
		// In a numbered commit, they yield to rights that another peer has set.
		op := meta.Commit{Ino: c.ino, TruncGen: st.TruncGen, Attrs: rights, Time: f.now(), Partial: true}
		if _, err := apply(op); err != nil {
			return err
		}
		c.rightsSet = true
	}
	if len(c.parts) == 0 {
		return nil
	}
	if len(names) == 0 {
		f.o.Log.Warn("bytes dropped: another mount has written to the file, and it has no name", "ino", c.ino)
		return nil
	}
	rights.On(&st)
	_, r, err := meta.CreateConflictCopy(meta.Create{Dir: names[0].Dir, Name: names[0].Name, Type: meta.File,
		Mode: st.Mode & 0o700, UID: st.UID, GID: st.GID, Time: f.now()}, apply)
	if err == nil {
		c.copy = r.Inode.Ino
		f.o.Log.Warn("another mount has written to a closed file; making a conflict copy", "ino", c.ino, "copy", c.copy)
	}
	return err
}
