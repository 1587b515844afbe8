package vfs

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// A rescue stores bytes that cannot go into their own file in a new file, the copy. All conflict copies are made in
// this way, whatever the cause. The rescue fills a draft without a name, syncs it, and only then names it. Until that
// moment the caller keeps the bytes. So a rescue can be repeated after any error or crash: a draft is deleted like any
// orphan, and a finished copy is recognised by its bytes.

// rescueCopy tracks one copy while it is being made.
type rescueCopy struct {
	rescuedBytes
	copyIno meta.Ino // 0 until it has a name
	// willGrow says that later bytes will be added to the copy. An existing file must then not be taken for it.
	willGrow   bool
	namedIndex uint64 // log index at which the copy got its name; 0: an existing file was taken
}

// rescueBeside makes the copy under the first free name like "letter.conflict-1.txt".
func (f *FS) rescueBeside(ctx context.Context, r *rescueCopy, file meta.Create) error {
	_, _, err := meta.CreateConflictCopy(file, f.rescueApplier(ctx, r))
	return err
}

// rescueInLostFound makes the copy in the lost+found directory of the original's owner.
func (f *FS) rescueInLostFound(ctx context.Context, r *rescueCopy, original meta.LastKnownFileAttrs) error {
	file := meta.Create{
		Name: original.Name,
		Type: meta.File,
		Mode: 0o600,
		UID:  original.UID,
		GID:  original.GID,
		Time: f.now(),
	}
	_, _, err := meta.CreateInLostFound(file, f.store, f.rescueApplier(ctx, r))
	return err
}

// rescueApplier returns the function with which fs/meta tries names for the copy r. It takes a meta.Create: a file is
// made by rescueAs, and a directory by the op itself.
func (f *FS) rescueApplier(ctx context.Context, r *rescueCopy) func(meta.Op) (meta.Result, error) {
	ctx = context.WithValue(ctx, withinFlushKey{}, true)
	return func(op meta.Op) (meta.Result, error) {
		if file := op.(meta.Create); file.Type == meta.File {
			return meta.Result{}, f.rescueAs(ctx, r, file)
		}
		return f.proposer.ApplyUnreleased(ctx, op)
	}
}

// rescueAs makes or finds the copy under one name. It returns fault.Exist if another file has that name.
func (f *FS) rescueAs(ctx context.Context, r *rescueCopy, file meta.Create) error {
	var st meta.Inode
	lookup := func(v meta.View) (err error) {
		st, err = v.Lookup(file.Dir, file.Name)
		return err
	}

	err := f.awaitNewest(ctx, lookup)
	if errors.Is(err, fault.NotExist) {
		if err := f.draftAndName(ctx, r, file); !errors.Is(err, fault.Exist) {
			return err
		}
		err = f.awaitNewest(ctx, lookup) // a rescue of the same bytes may have been quicker
	}

	switch {
	case errors.Is(err, fault.NotExist): // the name was taken a moment ago
		return fault.Exist
	case err != nil:
		return err
	// An existing file may be the copy of an earlier try. But it must be a regular file of the same owner, and later
	// bytes must never be added to a file that only looks like the copy.
	case r.willGrow || st.Type != meta.File || st.UID != file.UID:
		return fault.Exist
	case st.Ino == r.ino || st.DelegatedTo != 0: // the view may show queued commits, even the refused ones of r
		return fault.Exist
	}

	// The file may be the copy of an earlier try, which is recognised by its bytes.
	contains, err := f.containsBytes(ctx, st.Ino, &r.rescuedBytes)
	if err != nil {
		return err
	}
	if !contains || st.Size != r.end() {
		return fault.Exist
	}
	r.copyIno = st.Ino
	return nil
}

// draftAndName stores the bytes of r in a new file without a name, and then links it under the name in file. It returns
// fault.Exist if that name is taken by then.
func (f *FS) draftAndName(ctx context.Context, r *rescueCopy, file meta.Create) error {
	session := f.session.Load() // the drive keeps the draft only while this session lasts
	link := meta.Link{Dir: file.Dir, Name: file.Name}
	draft, pinned, err := f.createPinnedDraft(ctx, file)
	if err != nil {
		return err
	}
	defer f.files.unpin(pinned)

	if err := f.storeRescuedBytes(ctx, draft.Ino, &r.rescuedBytes); err != nil {
		return err
	}

	link.Ino = draft.Ino
	link.Time = f.now()
	linked, err := f.proposer.ApplyUnder(ctx, session, link)
	if err == nil {
		r.copyIno = link.Ino
		r.namedIndex = linked.Index
	}
	return err
}

// storeRescuedBytes commits the rescued bytes to a file, and syncs them. It uses a node of its own, so that a failure
// leaves nothing to retry.
func (f *FS) storeRescuedBytes(ctx context.Context, ino meta.Ino, rescued *rescuedBytes) error {
	n := newNode(ino)
	n.rescueOnly = true
	for i := range rescued.pieces {
		p := &rescued.pieces[i]
		data, err := f.readPiece(ctx, rescued.ino, p)
		if err != nil {
			return err
		}

		event := f.lockNode(n)
		n.file.Adopt(event, writeback.ChangesOfWrite(p.off, data, rescued.mtime))
		full := n.file.Cost() >= writeback.WindowBytes
		f.unlockNode(n)
		if full {
			if err := f.flushNow(ctx, n, flushOptions{sync: true, skipRelease: true}); err != nil {
				return err
			}
		}
	}

	// The copy keeps its full length even if its last bytes are missing.
	if rescued.completeUpTo() < rescued.end() {
		event := f.lockNode(n)
		n.file.Grow(event, rescued.end(), false)
		f.unlockNode(n)
	}

	if err := f.flushNow(ctx, n, flushOptions{sync: true, skipRelease: true}); err != nil {
		return err
	}
	return f.secureLogged(ctx, n)
}
