package vfs

import (
	"errors"
	"slices"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// A mount that is cut off and read-only grants shared locks by itself, because databases take one for every query. They
// are unconfirmed until the mount is back (lock_regain.go).

// grantsOffline reports whether this mount now grants shared locks by itself.
func (lk *locker) grantsOffline() bool { return lk.grantsDespite(lk.fs.o.CutOff()) }

// grantsDespite is grantsOffline for a request that the log cannot get because of err.
func (lk *locker) grantsDespite(err error) bool {
	return errors.Is(err, fault.ReadOnly) && lk.fs.o.Past != nil && lk.fs.o.Past.CanRegain()
}

// blockersOffline returns the locks that conflict with l: those of programs here, and the last known ones of other
// mounts. It also returns the index of that knowledge.
func (lk *locker) blockersOffline(ino meta.Ino, l lock.Lock) (list []lock.Lock, index uint64, err error) {
	var t lock.Table
	err = lk.fs.newest(func(v meta.View) (err error) {
		index = v.Index()
		t, err = v.Locks(ino)
		return err
	})
	t.Held = slices.DeleteFunc(t.Held, func(l lock.Lock) bool {
		_, own := lk.fs.sessions.Load(l.Owner.Session)
		return own
	})
	for i := range t.Held {
		t.Held[i].PID = 0
	}
	lk.mu.Lock()
	defer lk.mu.Unlock()
	for _, x := range lk.files[ino] {
		t.Held = append(t.Held, x.table.Held...)
	}
	l.Owner.Session = 0
	return t.Blockers(l), index, err
}

// lockOffline grants a shared lock without the log. It never waits, because the holder of a lock may be out of reach.
func (lk *locker) lockOffline(a *lockRequest) error {
	blockers, index, err := lk.blockersOffline(a.ino, a.lock)
	if err != nil {
		return err
	}
	if len(blockers) > 0 {
		return fault.New("vfs lock", fault.Locked, "inode %d", a.ino)
	}
	writers := lk.fs.files.writers()
	lk.mu.Lock()
	defer lk.mu.Unlock()
	if a.session != lk.sessions {
		return errLockAgain
	}
	if u := lk.unconfirmLocked(writers); u.shown[a.ino] == 0 {
		u.shown[a.ino] = index
	}
	lk.files[a.ino][ownerOf{a.lock.Owner.ID, a.lock.Whole}].take(a.lock) // now, so that no attempt lacks it
	return nil
}

// queuedAll forgets an owner if all its locks have an unlock in the queue. Its bytes must be flushed.
func (k *locks) queuedAll(ino meta.Ino, o ownerOf) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if x := k.files[ino][o]; x != nil && x.table.Empty() {
		x.holds = false
		k.forget(ino, o)
	}
}
