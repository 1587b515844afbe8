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

// If another mount has overtaken late bytes (late.go), the file keeps the newer bytes, and the late ones go into a
// conflict copy. If the other mount has removed the file, the copy goes into its owner's lost+found directory.

// Labels remembers the files in new directories beyond the loss of their delegation. fs/delegate implements it.
type Labels interface {
	// Label returns the label of a file. It has no name if the file is unknown, or if this mount has removed it.
	Label(ino meta.Ino) meta.Label
	// RemovedByOthers reports whether a file has lost its last name since this mount lost its delegation.
	RemovedByOthers(ino meta.Ino) bool
}

// conflict has bytes of one file that wait for their copy.
type conflict struct {
	ino, copy meta.Ino // copy is 0 until it is created
	label     meta.Label
	whole     int64 // the copy has all bytes before this offset
	attrs     meta.SetAttr
	more      bool   // further bytes will follow, so the copy is not announced yet
	rightsSet bool   // on the original; a further try must not undo a later chmod
	done      func() // called when the copy has the bytes, or can never get them
	// parts return the bytes that the copy still lacks, in order. So only one part is in memory at a time.
	parts []func(context.Context) (writeback.Replay, error)
}

const (
	conflictRetry = time.Second
	conflictTries = 600 // for errors that no wait is known to cure
)

func (f *FS) conflictOf(r writeback.Replay) *conflict {
	c := &conflict{ino: r.Ino, label: f.labelOf(r.Ino), attrs: r.Attrs(), done: func() {}}
	if r.HasBytes() {
		c.parts = append(c.parts, func(context.Context) (writeback.Replay, error) { return r, nil })
	}
	return c
}

func (f *FS) labelOf(ino meta.Ino) meta.Label {
	if f.o.Labels == nil {
		return meta.Label{}
	}
	return f.o.Labels.Label(ino)
}

func (f *FS) removedByOthers(ino meta.Ino) bool {
	return f.o.Labels != nil && f.o.Labels.RemovedByOthers(ino)
}

// rescue sees each answer to a flush, and copies the bytes of a file that others have removed. If that fails and
// the file is gone, it returns another answer, with which the flush keeps its bytes.
func (f *FS) rescue(ctx context.Context, t *flushRun, answer writeback.Answer) writeback.Answer {
	stopped, _ := answer.(writeback.Stopped)
	proposed, is := answer.(writeback.Proposed)
	asked, _ := answer.(writeback.Asked)
	gone, committed := stopped.Gone || proposed.Gone, is && proposed.Err == nil || asked.Happened
	if !gone && !committed {
		return answer
	}
	c, err := f.copyIfRemoved(ctx, t)
	deleted := gone || f.awaitsDeletion(t.n, proposed.Result.Inode)
	if err == nil && (deleted || f.lateForNameless(t)) {
		c, err = f.copyUnclosed(ctx, t, deleted)
	}
	switch {
	case err == nil:
	case !gone:
		t.rescued, t.copied = true, true
		f.copyLater(c)
	case is:
		return unrescued(err)
	default:
		return writeback.Stopped{Err: err}
	}
	return answer
}

// unrescued returns the answer to a Propose with which the flush keeps its bytes, whatever the kind of err is.
func unrescued(err error) writeback.Proposed {
	return writeback.Proposed{Err: fault.New("vfs rescue", fault.Other, "%v", err)}
}

// copyIfRemoved copies the closed bytes of a flush once, if others have removed its file. With an error it returns the
// unfinished copy.
func (f *FS) copyIfRemoved(ctx context.Context, t *flushRun) (*conflict, error) {
	if t.rescued || !f.removedByOthers(t.n.ino) {
		return nil, nil
	}
	size := f.labelOf(t.n.ino).Size
	if size == meta.SizeMax {
		size = 0
	}
	t.n.mu.Lock()
	r, promised := t.n.file.Changes(t.flush, size), t.flush.Promised() && !t.flush.Lost()
	t.n.mu.Unlock()
	if promised {
		c := f.conflictOf(r)
		if err := f.copyConflict(ctx, c); err != nil {
			return c, err
		}
	}
	t.rescued = true
	return nil, nil
}

// Overtaken implements delegate.Options.Overtaken. The extents are copied, because their notes name the original file.
func (f *FS) Overtaken(ctx context.Context, file meta.Label, commits []meta.Commit, wait bool, done func()) {
	c := &conflict{ino: commits[0].Ino, label: file, done: done}
	var end int64
	for _, op := range commits {
		end = max(end, op.End)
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
	f.takeRestAlong(c, end)
	if wait {
		f.copyNowOrLater(ctx, c)
	} else {
		f.copyLater(c)
	}
}

// CopyRecord implements delegate.Copier.
func (f *FS) CopyRecord(ctx context.Context, body []byte, rights bool, done func()) error {
	r, err := writeback.ReadReplay(body)
	if err != nil {
		return err
	}
	if !rights || f.awaitNewest(ctx, func(v meta.View) error {
		st, err := v.Stat(r.Ino)
		r = r.Over(st)
		return err
	}) != nil {
		r = r.WithoutAttrs()
	}
	c := f.conflictOf(r)
	c.done = done
	f.takeRestAlong(c, r.Commit(meta.Inode{}).End)
	f.copyNowOrLater(ctx, c)
	return nil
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
// file. A file that this mount has removed gets no copy.
func (f *FS) copyConflict(ctx context.Context, c *conflict) error {
	ctx, cancel := progress.WithPatience(ctx, f.o.Stretch(f.o.FlushTimeout))
	defer cancel()
	if c.copy == 0 {
		if err := f.beginCopy(ctx, c); err != nil || c.copy == 0 {
			return err
		}
	}
	n := f.files.pin(c.copy)
	defer f.files.unpin(n)
	for len(c.parts) > 0 {
		r, err := c.parts[0](ctx)
		if err == nil {
			_, err = f.replay(ctx, n, r.WithoutAttrs())
		}
		if err != nil {
			return err
		}
		c.parts = c.parts[1:]
		r.Each(c.copied)
		if err := f.flushNode(ctx, n, flushOptions{skipRelease: true}); err != nil && len(c.parts) > 0 {
			return err
		}
	}
	if f.o.Rescued != nil && !c.more {
		f.o.Rescued(c.copy, c.whole < c.label.Size)
	}
	return nil
}

// copied notes that the copy has got some bytes.
func (c *conflict) copied(off int64, data []byte) {
	end := off + int64(len(data))
	if c.label.Size = max(c.label.Size, end); off <= c.whole {
		c.whole = max(c.whole, end)
	}
}

// beginCopy gives the original file the rights in c, and creates the copy if one is needed. Only the owner may use the
// copy, because it lacks the ACL of the original.
func (f *FS) beginCopy(ctx context.Context, c *conflict) error {
	var st, dir meta.Inode
	var names []meta.Entry
	err := f.awaitNewest(ctx, func(v meta.View) (err error) {
		if st, err = v.Stat(c.ino); err == nil {
			names, _, err = v.Names(c.ino)
		}
		if len(names) > 0 {
			dir, err = v.Stat(names[0].Dir)
		}
		return err
	})
	if err != nil && !errors.Is(err, fault.NotExist) {
		return err
	}
	apply := func(op meta.Op) (meta.Result, error) { return f.proposer.ApplyUnreleased(ctx, op) }
	if len(names) > 0 {
		err := f.beginCopyBeside(c, st, dir, names[0], apply)
		if !errors.Is(err, fault.Permission) && !errors.Is(err, fault.Quota) {
			return err
		}
	}
	l := c.label
	if l.Name == "" && len(names) > 0 {
		l.Name, l.UID, l.GID = names[0].Name, st.UID, st.GID
	}
	if l.Set(c.attrs); len(c.parts) == 0 || l.Name == "" {
		return nil
	}
	_, r, err := meta.CreateInLostFound(meta.Create{Name: l.Name, Type: meta.File, Mode: 0o600, UID: l.UID, GID: l.GID,
		Time: f.now()}, f.store, apply)
	c.copy = r.Inode.Ino
	return err
}

// beginCopyBeside is beginCopy for an original st that still has a name in dir.
func (f *FS) beginCopyBeside(
	c *conflict, st, dir meta.Inode, e meta.Entry, apply func(meta.Op) (meta.Result, error),
) error {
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
	if dir.Shared != 0 && !st.Follows(&dir) {
		return fault.New("conflict copy", fault.Permission, "it would be shared, unlike its original")
	}
	rights.On(&st)
	_, r, err := meta.CreateConflictCopy(meta.Create{Dir: e.Dir, Name: e.Name, Type: meta.File,
		Mode: st.Mode & 0o700, UID: st.UID, GID: st.GID, Time: f.now()}, apply)
	c.copy = r.Inode.Ino
	return err
}
