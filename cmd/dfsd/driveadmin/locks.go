package driveadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/state"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const (
	reservationTries   = 5           // how often a mount is asked for the locks that it granted itself
	reservationTimeout = time.Second // time limit of its answer
)

// unresponsiveSessionSet holds sessions that have not answered during one listing. They are not asked again.
type unresponsiveSessionSet map[uint64]bool

// Locks implements admin.SessionHandler.
func (svc *FileAdminService) Locks(ctx context.Context, path string) (doc admin.Locks, err error) {
	doc.Files = []admin.LockedFile{}
	if path == "" {
		return svc.allLocks(ctx, doc)
	}
	err = svc.WithInode(ctx, path, func(v *meta.StateView, i meta.Inode) error {
		if i.Type == meta.Dir {
			return fault.New(path, fault.IsDir, "say which file in it, or none for all")
		}
		f, err := svc.locksOf(ctx, v, i.Ino, unresponsiveSessionSet{})
		f.Path = path
		doc.Files = append(doc.Files, f)
		return err
	})
	return doc, err
}

func (svc *FileAdminService) allLocks(ctx context.Context, doc admin.Locks) (admin.Locks, error) {
	v, err := svc.Store.NewestFullView()
	if err != nil {
		return doc, err
	}
	defer v.Close()

	inos, err := v.Locked(0, admin.LockedMax+1)
	if err != nil {
		return doc, err
	}
	doc.More = len(inos) > admin.LockedMax
	if doc.More {
		inos = inos[:admin.LockedMax]
	}

	user := svc.viewerOf(ctx)
	silentSessions := unresponsiveSessionSet{}
	for _, ino := range inos {
		f, err := svc.locksOf(ctx, v, ino, silentSessions)
		if err != nil {
			return doc, err
		}
		if len(f.Held)+len(f.Waiting) > 0 {
			f.Path = user.VisiblePath(v, ino)
			doc.Files = append(doc.Files, f)
		}
	}
	return doc, nil
}

func (svc *FileAdminService) locksOf(
	ctx context.Context, v *meta.StateView, ino meta.Ino, silentSessions unresponsiveSessionSet,
) (file admin.LockedFile, err error) {
	file = admin.LockedFile{Ino: uint64(ino), Held: []admin.Lock{}, Waiting: []admin.Lock{}}
	table, err := v.Locks(ino)
	if err == nil && svc.FS != nil {
		table, err = svc.resolveReservations(ctx, ino, table, silentSessions)
	}
	if err != nil {
		return file, err
	}

	err = svc.Store.ReadFacts(func(facts state.View) error {
		for _, l := range table.Held {
			x, err := describeLock(facts, l)
			if err != nil {
				return err
			}
			file.Held = append(file.Held, x)
		}
		for _, w := range table.Waits {
			x, err := describeLock(facts, w.Lock)
			if err != nil {
				return err
			}
			file.Waiting = append(file.Waiting, x)
		}
		return nil
	})
	return file, err
}

// resolveReservations returns the locks of an inode that programs have. In table, which is from the log, a mount may
// have a reservation instead of locks that it granted itself. This mount knows its own, and others bring theirs into
// the log.
func (svc *FileAdminService) resolveReservations(
	ctx context.Context, ino meta.Ino, table lock.Table, silentSessions unresponsiveSessionSet,
) (lock.Table, error) {
	for range reservationTries {
		if !slices.ContainsFunc(table.Held, func(l lock.Lock) bool { return l.Owner.ID == lock.Reservation }) {
			return table, nil
		}
		for _, l := range table.Held { // several mounts may have shared reservations
			session := l.Owner.Session
			if l.Owner.ID != lock.Reservation || session == svc.Session.ID.Load() || silentSessions[session] {
				continue
			}
			recallCtx, cancel := context.WithTimeout(ctx, svc.Net.ScaleTimeout(reservationTimeout))
			silentSessions[session] = svc.recallDelegation(recallCtx, meta.Inode{Ino: ino, DelegatedTo: session}) != nil
			cancel()
		}
		var err error
		if table, err = svc.FS.Locks().Table(ino); err != nil {
			return table, err
		}
	}
	return table, nil // that machine does not answer: it is shown with all that it reserved
}

// SessionText returns a session's number as people see it.
func SessionText(id uint64) string { return fmt.Sprintf("%x", id) }

func describeLock(facts state.View, l lock.Lock) (admin.Lock, error) {
	doc := admin.Lock{
		Kind:    admin.LockRange,
		Mode:    admin.LockShared,
		Offset:  l.From,
		PID:     l.PID,
		Session: SessionText(l.Owner.Session),
	}
	if l.Whole {
		doc.Kind = admin.LockWhole
	}
	if l.Write {
		doc.Mode = admin.LockExcl
	}
	if l.End != lock.EndOfAll {
		doc.Length = l.End - l.From
	}

	s, err := facts.Session(l.Owner.Session)
	switch {
	case err == nil:
		doc.Peer = s.Peer.String()
	case errors.Is(err, fault.NotExist):
		err = nil
	}
	return doc, err
}
