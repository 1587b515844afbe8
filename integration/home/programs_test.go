//go:build linux

package home

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/clock"
)

// simulatedUser switches between machines, and runs programs in folders that nobody else changes.
type simulatedUser struct {
	*scenario
	rng      randomSource
	machines []*Machine
	folders  []*folderModel
}

// A program runs on one machine. It may fail only during trouble.
type userProgram func(*simulatedUser, *Machine, *folderModel) error

var userPrograms = []userProgram{
	(*simulatedUser).edit, (*simulatedUser).edit, (*simulatedUser).edit, (*simulatedUser).edit, (*simulatedUser).edit,
	(*simulatedUser).incrementCounter, (*simulatedUser).incrementCounter,
	(*simulatedUser).takeSnapshot, (*simulatedUser).restoreFromTrash,
}

// runPrograms runs programs until ctx ends. Its pauses grow, so that a long event costs little more than a short one.
func (u *simulatedUser) runPrograms(ctx context.Context) {
	for start := time.Now(); !u.Failed() && clock.Sleep(ctx, u.rng.upTo(time.Second+time.Since(start)/2)); {
		phase := u.trouble.phase()
		m := pick(u.rng, u.machines...)
		f := u.chooseFolder()
		run := pick(u.rng, userPrograms...)
		if f.files == nil {
			run = (*simulatedUser).edit
		}
		if u.hasLeft(m) {
			continue
		}

		err := run(u, m, f)
		if err == nil && !u.rng.oneIn(3) { // otherwise the folder may stay delegated
			m = pick(u.rng, u.machines...)
			err = u.checkNotStale(m, f)
			if err == nil && u.isCertain(f) {
				f.markSeenBy(m)
			}
		}
		if err != nil && u.trouble.noneSince(phase) {
			u.Failf("%s: %s: an error without any trouble: %v", m, f.path, err)
		} else if err != nil {
			u.Logf("    %s: %s: %v", m, f.path, err)
		}
	}
}

// knownServers returns the servers among the machines that the person uses.
func (u *simulatedUser) knownServers() []*Machine {
	return slices.DeleteFunc(slices.Clone(u.machines), func(m *Machine) bool { return !isServer(m) || u.hasLeft(m) })
}

// chooseFolder returns a folder whose contents are certain, or a new one.
func (u *simulatedUser) chooseFolder() *folderModel {
	usable := slices.DeleteFunc(slices.Clone(u.folders), func(f *folderModel) bool { return !u.isCertain(f) })
	if len(usable) > 0 && !u.rng.oneIn(8) {
		return pick(u.rng, usable...)
	}
	return u.newFolder()
}

func (u *simulatedUser) newFolder() *folderModel {
	f := &folderModel{path: u.newName("/d"), snapshots: map[string]dirContents{}}
	u.folders = append(u.folders, f)
	return f
}

// isCertain reports whether all mounts must show the last state of a folder.
func (s *scenario) isCertain(f *folderModel) bool {
	return len(f.earlierStates) == 0 || (!f.uncertain && s.trouble.noneSince(f.firstChangePhase))
}

// edit makes some changes, and usually syncs them.
func (u *simulatedUser) edit(m *Machine, f *folderModel) error {
	return u.editFolder(m, f, !u.rng.oneIn(3), func(e folderEditor) (err error) {
		changes := 1 + u.rng.IntN(3)
		var pause time.Duration
		if u.writeBack && u.rng.oneIn(2) { // enough for the mount to acquire the folder, and then to use it
			changes = 12
			pause = 100 * time.Millisecond
		}

		for ; changes > 0 && err == nil; changes-- {
			time.Sleep(pause)
			err = e.confirm(e.randomChange())
		}
		return err
	})
}

// editFolder changes a folder on one machine, and tells the model how certain the outcome is.
func (u *simulatedUser) editFolder(m *Machine, f *folderModel, sync bool, change func(folderEditor) error) error {
	start := time.Now()
	if len(f.earlierStates) == 0 {
		f.firstChangePhase = u.trouble.phase()
	}
	u.announceEditing(m)
	hasUnsyncedChanges := len(f.earlierStates) > 0 // changes that another machine may not have sent yet

	err := m.Use(func(d Mount) (err error) {
		e := folderEditor{u, f, d, m}
		if f.files == nil {
			err = e.confirm(e.mkdir())
		}
		if err == nil {
			err = e.confirm(change(e))
		}
		if err == nil && sync {
			err = e.sync()
		}
		return err
	})

	f.unordered = f.unordered || (hasUnsyncedChanges && !u.isCertain(f))
	switch {
	case err != nil, f.unordered:
		f.uncertain = len(f.earlierStates) > 0
	case sync:
		u.Logf("    %s: %s is synced", m, f.path)
		f.markSynced()
		for name, file := range f.files {
			if !file.createdAt.Before(start) {
				u.checkSyncedHasCopies(m, f.pathOf(name), f.firstChangePhase)
				u.checkDurableIsTrue(m, f.pathOf(name), start)
			}
		}
	}
	return err
}

func (u *simulatedUser) takeSnapshot(m *Machine, f *folderModel) error {
	return u.takeNamedSnapshot(m, f, u.newName("s"))
}

func (u *simulatedUser) takeNamedSnapshot(m *Machine, f *folderModel, name string) error {
	u.Logf("    %s: snapshot %s of %s", m, name, f.path)
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, f.path, name, false)
		return err
	})
	if err == nil && u.isCertain(f) {
		f.snapshots[name] = f.files
	}
	return err
}

func (u *simulatedUser) restoreFromTrash(m *Machine, f *folderModel) error {
	f.expireTrash()
	if len(f.trash) == 0 || len(f.earlierStates) > 0 {
		return nil
	}

	trashed := f.trash[0]
	u.Logf("    %s: trash restore %s", m, f.pathOf(trashed.name))
	f.trash = f.trash[1:]
	f.firstChangePhase = u.trouble.phase()
	f.pushState()[trashed.name] = trashed.fileModel
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(f.pathOf(trashed.name))})
		return err
	})

	f.uncertain = err != nil
	return err
}

func (f *folderModel) expireTrash() {
	f.trash = slices.DeleteFunc(f.trash, func(t trashedFile) bool { return time.Now().After(t.until) })
}

// lockedCounter is a file that all people make one byte longer, under a lock.
type lockedCounter struct{ synced atomic.Int64 }

const counterPath = "/counter"

func (u *simulatedUser) incrementCounter(m *Machine, _ *folderModel) error {
	return u.incrementCounterAfter(m, func() { time.Sleep(u.rng.upTo(time.Second)) })
}

// incrementCounterAfter calls pause between reading and writing the counter.
func (u *simulatedUser) incrementCounterAfter(m *Machine, pause func()) error {
	u.Logf("    %s: count under a lock", m)
	var seen []byte

	err := m.Use(func(d Mount) error {
		return d.Edit(counterPath, func(f File) (err error) {
			if err = f.Lock(); err != nil {
				return err
			}
			if seen, err = f.ReadAll(); err != nil {
				return err
			}
			pause()
			return cmp.Or(f.WriteAt([]byte{1}, len(seen)), f.Sync())
		})
	})

	if err == nil {
		u.Logf("    %s: has counted to %d", m, len(seen)+1)
		u.counter.synced.Add(1)
	}
	return err
}
