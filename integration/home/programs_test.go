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

// person walks from machine to machine, and runs programs in folders that nobody else changes.
type person struct {
	*story
	dice     dice
	machines []*Machine
	folders  []*folder
}

// A program runs on one machine. It may fail only during trouble.
type program func(*person, *Machine, *folder) error

var programs = []program{
	(*person).edit, (*person).edit, (*person).edit, (*person).edit, (*person).edit,
	(*person).count, (*person).count, (*person).takeSnapshot, (*person).restoreFromTrash,
}

// work runs programs until ctx ends. Its pauses grow, so that a long event costs little more than a short one.
func (p *person) work(ctx context.Context) {
	for began := time.Now(); !p.Failed() && clock.Sleep(ctx, p.dice.upTo(time.Second+time.Since(began)/2)); {
		weather := p.weather.now()
		m := pick(p.dice, p.machines...)
		f := p.chooseFolder()
		run := pick(p.dice, programs...)
		if f.files == nil {
			run = (*person).edit
		}
		if p.hasLeft(m) {
			continue
		}

		err := run(p, m, f)
		if err == nil && !p.dice.oneIn(3) { // otherwise the folder may stay delegated
			m = pick(p.dice, p.machines...)
			err = p.checkNotStale(m, f)
			if err == nil && p.certain(f) {
				f.seenBy(m)
			}
		}
		if err != nil && p.weather.calmSince(weather) {
			p.Failf("%s: %s: an error without any trouble: %v", m, f.path, err)
		} else if err != nil {
			p.Logf("    %s: %s: %v", m, f.path, err)
		}
	}
}

// knownServers returns the servers among the machines that the person uses.
func (p *person) knownServers() []*Machine {
	return slices.DeleteFunc(slices.Clone(p.machines), func(m *Machine) bool { return !isServer(m) || p.hasLeft(m) })
}

// chooseFolder returns a folder whose contents are certain, or a new one.
func (p *person) chooseFolder() *folder {
	usable := slices.DeleteFunc(slices.Clone(p.folders), func(f *folder) bool { return !p.certain(f) })
	if len(usable) > 0 && !p.dice.oneIn(8) {
		return pick(p.dice, usable...)
	}
	return p.newFolder()
}

func (p *person) newFolder() *folder {
	f := &folder{path: p.newName("/d"), snapshots: map[string]files{}}
	p.folders = append(p.folders, f)
	return f
}

// certain reports whether all mounts must show the last state of a folder.
func (s *story) certain(f *folder) bool {
	return len(f.earlier) == 0 || (!f.unsure && s.weather.calmSince(f.since))
}

// edit makes some changes, and usually syncs them.
func (p *person) edit(m *Machine, f *folder) error {
	return p.session(m, f, !p.dice.oneIn(3), func(e editor) (err error) {
		for n := 1 + p.dice.IntN(3); n > 0 && err == nil; n-- {
			err = e.confirm(e.change())
		}
		return err
	})
}

// session changes a folder on one machine, and tells the model how certain the outcome is.
func (p *person) session(m *Machine, f *folder, sync bool, change func(editor) error) error {
	began := time.Now()
	if len(f.earlier) == 0 {
		f.since = p.weather.now()
	}
	p.announce(m)
	inherits := len(f.earlier) > 0 // changes that another machine may not have sent yet

	err := m.Use(func(d Mount) (err error) {
		e := editor{p, f, d, m}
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

	f.crossed = f.crossed || (inherits && !p.certain(f))
	switch {
	case err != nil, f.crossed:
		f.unsure = len(f.earlier) > 0
	case sync:
		p.Logf("    %s: %s is synced", m, f.path)
		f.synced()
		for name, file := range f.files {
			if !file.born.Before(began) {
				p.checkSyncedHasCopies(m, f.at(name), f.since)
				p.checkDurableIsTrue(m, f.at(name), began)
			}
		}
	}
	return err
}

func (p *person) takeSnapshot(m *Machine, f *folder) error {
	return p.takeNamedSnapshot(m, f, p.newName("s"))
}

func (p *person) takeNamedSnapshot(m *Machine, f *folder, name string) error {
	p.Logf("    %s: snapshot %s of %s", m, name, f.path)
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, f.path, name, false)
		return err
	})
	if err == nil && p.certain(f) {
		f.snapshots[name] = f.files
	}
	return err
}

func (p *person) restoreFromTrash(m *Machine, f *folder) error {
	f.expireTrash()
	if len(f.trash) == 0 || len(f.earlier) > 0 {
		return nil
	}

	t := f.trash[0]
	p.Logf("    %s: trash restore %s", m, f.at(t.name))
	f.trash = f.trash[1:]
	f.since = p.weather.now()
	f.next()[t.name] = t.file
	err := m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(f.at(t.name))})
		return err
	})

	f.unsure = err != nil
	return err
}

func (f *folder) expireTrash() {
	f.trash = slices.DeleteFunc(f.trash, func(t trashed) bool { return time.Now().After(t.until) })
}

// counter is a file that all people make one byte longer, under a lock.
type counter struct{ synced atomic.Int64 }

const counterPath = "/counter"

func (p *person) count(m *Machine, _ *folder) error {
	return p.countAfter(m, func() { time.Sleep(p.dice.upTo(time.Second)) })
}

// countAfter calls pause between reading and writing the counter.
func (p *person) countAfter(m *Machine, pause func()) error {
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
