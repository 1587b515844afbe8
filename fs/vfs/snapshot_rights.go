package vfs

import (
	"context"

	"dfs/fs/acl"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A snapshot keeps the old rights of its files. But a user who has since lost the right to read a file must not read it
// in a snapshot either. Such a file is called closed to that user (see meta.View.ClosedSince).

var errClosedSince = fault.New("snapshot", fault.Permission, "the file has been closed to this user since")

// CheckSnapshotRead returns fault.Permission if ino is in a snapshot, and has been closed to the user since. It waits
// for unreleased changes of the present file and its directories, but recalls no delegation.
func (f *FS) CheckSnapshotRead(ctx context.Context, user acl.Subject, ino meta.Ino) error {
	if !ino.InSnapshot() || user.UID == 0 {
		return nil
	}
	var n meta.Inode
	_, err := f.coherence.Read(ctx, coherence.Attr(ino), func(v meta.View) (err error) {
		n, err = v.Stat(ino)
		return err
	})
	if err != nil {
		return asStale(err)
	}

	// A chmod on another mount may return before this peer has applied it. So a verdict counts only if the state has
	// all changes of its inodes that were pending when the request began.
	awaited := map[meta.Ino]bool{}
	ownOpsLogged := f.delegations == nil
	for {
		verdict, index, err := f.closedSince(user, n)
		if err != nil {
			return err
		}

		if verdict.Deleted && !ownOpsLogged {
			if err := f.delegations.WaitLogged(ctx); err != nil {
				return err
			}
			ownOpsLogged = true
			continue
		}

		isOutdated := false
		for _, live := range verdict.Consulted {
			if awaited[live] {
				continue
			}
			awaited[live] = true
			_, err := f.coherence.Read(ctx, coherence.Attr(live), func(v meta.View) error {
				isOutdated = isOutdated || v.Index() > index
				return nil
			})
			if err != nil {
				return err
			}
		}

		switch {
		case isOutdated:
		case verdict.Closed:
			return errClosedSince
		default:
			return nil
		}
	}
}

// CheckSnapshotEntry is CheckSnapshotRead for the result of a look-up. It never waits for other mounts, because the
// kernel holds a lock for that request.
func (f *FS) CheckSnapshotEntry(user acl.Subject, n meta.Inode) error {
	verdict, _, err := f.closedSince(user, n)
	if err == nil && verdict.Closed {
		return errClosedSince
	}
	return err
}

// closedSince returns whether the newest state closes the snapshot's file n to the user, and the index of that state.
func (f *FS) closedSince(user acl.Subject, n meta.Inode) (verdict meta.ClosureVerdict, index uint64, err error) {
	err = f.withNewest(func(v meta.View) (err error) {
		index = v.Index()
		verdict, err = v.ClosedSince(user, n)
		return err
	})
	return verdict, index, asStale(err)
}
