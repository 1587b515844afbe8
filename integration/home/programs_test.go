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

// simulatedUser walks from machine to machine, and runs programs in folders that nobody else changes.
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
func (p *simulatedUser) runPrograms(ctx context.Context) {
	for began := time.Now(); !p.Failed() && clock.Sleep(ctx, p.rng.upTo(time.Second+time.Since(began)/2)); {
		phase := p.trouble.phase()
		m := pick(p.rng, p.machines...)
		f := p.chooseFolder()
		run := pick(p.rng, userPrograms...)
		if f.files == nil {
			run = (*simulatedUser).edit
		}
		if p.hasLeft(m) {
			continue
		}

		err := run(p, m, f)
		if err == nil && !p.rng.oneIn(3) { // otherwise the folder may stay delegated
			m = pick(p.rng, p.machines...)
			err = p.checkNotStale(m, f)
			if err == nil && p.isCertain(f) {
				f.markSeenBy(m)
			}
		}
		if err != nil && p.trouble.noneSince(phase) {
			p.Failf("%s: %s: an error without any trouble: %v", m, f.path, err)
		} else if err != nil {
			p.Logf("    %s: %s: %v", m, f.path, err)
		}
	}
}

// knownServers returns the servers among the machines that the person uses.
func (p *simulatedUser) knownServers() []*Machine {
	return slices.DeleteFunc(slices.Clone(p.machines), func(m *Machine) bool { return !isServer(m) || p.hasLeft(m) })
}

// chooseFolder returns a folder whose contents are certain, or a new one.
func (p *simulatedUser) chooseFolder() *folderModel {
	usable := slices.DeleteFunc(slices.Clone(p.folders), func(f *folderModel) bool { return !p.isCertain(f) })
	if len(usable) > 0 && !p.rng.oneIn(8) {
		return pick(p.rng, usable...)
	}
	return p.newFolder()
}

func (p *simulatedUser) newFolder() *folderModel {
	f := &folderModel{path: p.newName("/d"), snapshots: map[string]dirContents{}}
	p.folders = append(p.folders, f)
	return f
}

// isCertain reports whether all mounts must show the last state of a folder.
func (s *scenario) isCertain(f *folderModel) bool {
	return len(f.earlier) == 0 || (!f.unsure && s.trouble.noneSince(f.since))
}

// edit makes some changes, and usually syncs them.
func (p *simulatedUser) edit(m *Machine, f *folderModel) error {
	return p.editFolder(m, f, !p.rng.oneIn(3), func(e folderEditor) (err error) {
		for n := 1 + p.rng.IntN(3); n > 0 && err == nil; n-- {
			err = e.confirm(e.randomChange())
		}
		return err
	})
}

// editFolder changes a folder on one machine, and tells the model how certain the outcome is.
func (p *simulatedUser) editFolder(m *Machine, f *folderModel, sync bool, change func(folderEditor) error) error {
	began := time.Now()
	if len(f.earlier) == 0 {
		f.since = p.trouble.phase()
	}
	p.announceEditing(m)
	inherits := len(f.earlier) > 0 // changes that another machine may not have sent yet

	err := m.Use(func(d Mount) (err error) {
		e := folderEditor{p, f, d, m}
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

	f.unordered = f.unordered || (inherits && !p.isCertain(f))
	switch {
	case err != nil, f.unordered:
		f.unsure = len(f.earlier) > 0
	case sync:
		p.Logf("    %s: %s is synced", m, f.path)
		f.markSynced()
		for name, file := range f.files {
			if !file.born.Before(began) {
				p.checkSyncedHasCopies(m, f.pathOf(name), f.since)
				p.checkDurableIsTrue(m, f.pathOf(name), began)
			}
		}
	}
	return err
}

func (p *simulatedUser) takeSnapshot(m *Machine, f *folderModel) error {
	return p.takeNamedSnapshot(m, f, p.newName("s"))
}

func (p *simulatedUser) takeNamedSnapshot(m *Machine, f *folderModel, name string) error {
	p.Logf("    %s: snapshot %s of %s", m, name, f.path)
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, f.path, name, false)
		return err
	})
	if err == nil && p.isCertain(f) {
		f.snapshots[name] = f.files
	}
	return err
}

func (p *simulatedUser) restoreFromTrash(m *Machine, f *folderModel) error {
	f.expireTrash()
	if len(f.trash) == 0 || len(f.earlier) > 0 {
		return nil
	}

	t := f.trash[0]
	p.Logf("    %s: trash restore %s", m, f.pathOf(t.name))
	f.trash = f.trash[1:]
	f.since = p.trouble.phase()
	f.pushState()[t.name] = t.fileModel
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(f.pathOf(t.name))})
		return err
	})

	f.unsure = err != nil
	return err
}

func (f *folderModel) expireTrash() {
	f.trash = slices.DeleteFunc(f.trash, func(t trashedFile) bool { return time.Now().After(t.until) })
}

// lockedCounter is a file that all people make one byte longer, under a lock.
type lockedCounter struct{ synced atomic.Int64 }

const counterPath = "/counter"

func (p *simulatedUser) incrementCounter(m *Machine, _ *folderModel) error {
	return p.incrementCounterAfter(m, func() { time.Sleep(p.rng.upTo(time.Second)) })
}

// incrementCounterAfter calls pause between reading and writing the counter.
func (p *simulatedUser) incrementCounterAfter(m *Machine, pause func()) error {
	p.Logf("    %s: count under a lock", m)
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
		p.Logf("    %s: has counted to %d", m, len(seen)+1)
		p.counter.synced.Add(1)
	}
	return err
}
