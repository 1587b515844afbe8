//go:build linux

package home

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
)

// story is one home, and all that its drive should contain.
type story struct {
	*Home
	dice    dice
	members []*Machine
	played  map[string]int // events, by their names

	people    []*person
	album     *folder // belongs to none of them
	counter   counter
	desks     desks
	scheduled []string     // snapshots that a schedule has taken
	striped   bool         // a folder has a layout with parity
	names     atomic.Int64 // given out so far
	written   atomic.Int64 // bytes
	movedTo   sync.Map     // has the paths to which people have moved files

	editing chan *Machine // gets the machine on which changes begin, if somebody waits for that
	weather weather
	off     sync.Map // since when a Machine has been off
	left    sync.Map // has the machines that began to leave while people used them
}

// newStory draws the machines of a home.
func newStory(h *Home, d dice, machines int) *story {
	all := []Hardware{d.hardware(true)}
	for len(all) < machines {
		all = append(all, d.newcomer())
	}
	return storyOf(h, d, all...)
}

func storyOf(h *Home, d dice, machines ...Hardware) *story {
	s := &story{Home: h, dice: d, played: map[string]int{}, editing: make(chan *Machine)}
	s.members = []*Machine{h.Add(machines[0], nil)}
	for _, w := range machines[1:] {
		s.members = append(s.members, h.Add(w, s.members[0]))
	}

	s.people = []*person{{story: s}, {story: s}}
	s.awaitHealth()
	s.Must(s.members[0].Use(func(d Mount) error { return d.SaveFile(counterPath, nil) }))
	return s
}

// newcomer draws a further machine. One in four is a laptop that stores nothing.
func (d dice) newcomer() Hardware { return d.hardware(!d.oneIn(4)) }

// add lets a machine join.
func (s *story) add() { s.members = append(s.members, s.Add(s.dice.newcomer(), s.members[0])) }

// play lets an event happen, and checks the drive afterwards.
func (s *story) play(e event) {
	s.Logf("======== %s", e.name)
	s.played[e.name]++
	everPlayed.Store(e.name, true)
	e.play(s)
	s.settle()
}

// settle waits until the drive has got over all trouble, and runs the checkers.
func (s *story) settle() {
	s.awaitHealth()
	if !s.weather.calmSince(s.weather.now()) {
		s.hearOfDroppedBytes()
	}
	s.weather.clear()
	s.Logf("all is well")
	for _, check := range checkers {
		check(s)
	}
}

// hearOfDroppedBytes takes the one error that the next fsync of a file gets after its machine has dropped bytes.
func (s *story) hearOfDroppedBytes() {
	for _, m := range s.members {
		if marks, _ := filepath.Glob(filepath.Join(m.dir, "data", "journal", "dropped.*")); len(marks) == 0 {
			continue
		}

		paths := []string{counterPath}
		for _, f := range s.folders() {
			seen, _ := read(m, f.path) // the checkers judge its errors
			for name := range seen {
				paths = append(paths, f.at(name))
			}
		}
		for _, path := range paths {
			s.Must(except(m.Use(func(d Mount) error { return d.Edit(path, File.Sync) }), fault.Ended))
		}
	}
}

func (s *story) awaitHealth() {
	for _, m := range s.members {
		time.Sleep(time.Until(m.online))
	}
	s.Await("the drive is healthy and durable", func() error {
		for _, m := range s.members {
			if err := m.Healthy(); err != nil {
				return fmt.Errorf("%s: %w", m, err)
			}
			if status, err := m.Status(); err != nil || status.PendingBytes > 0 || !durable(m, "/") {
				return fmt.Errorf("%s: not durable, %d bytes are pending", m, status.PendingBytes)
			}
		}
		return nil
	})
}

// busy lets the people use all machines, from a moment before meanwhile until it has returned.
func (s *story) busy(meanwhile func()) {
	ctx, stop := context.WithCancel(context.Background())
	var programs sync.WaitGroup
	defer func() {
		stop()
		for _, m := range s.members {
			m.programs.Thaw() // meanwhile may have failed during a sleep
		}
		programs.Wait()
		if s.Failed() {
			runtime.Goexit()
		}
	}()

	for _, p := range s.people {
		p.dice = s.dice.fork()
		p.machines = s.members
		programs.Go(func() { p.work(ctx) })
	}
	s.workAtDesks(ctx, &programs)
	time.Sleep(s.dice.upTo(3 * time.Second))
	meanwhile()
}

// announce tells a mishap that waits for a victim that a machine makes changes.
func (s *story) announce(m *Machine) {
	select {
	case s.editing <- m:
	default:
	}
}

func (s *story) hasLeft(m *Machine) bool {
	_, left := s.left.Load(m)
	return left
}

// guest returns a person whom an event directs.
func (s *story) guest() *person { return &person{story: s, dice: s.dice.fork(), machines: s.members} }

func (s *story) newName(prefix string) string { return fmt.Sprint(prefix, s.names.Add(1)) }

func (s *story) folders() (all []*folder) {
	for _, p := range s.people {
		all = append(all, p.folders...)
	}
	return append(all, s.album)
}

// doubtEarly follows a power cut of these machines, or their death.
func (s *story) doubtEarly(machines ...*Machine) {
	for _, f := range s.folders() {
		f.doubtEarly(machines...)
	}
}

// doubtUnsynced follows the death of the only voter, which may take the end of the log with it.
func (s *story) doubtUnsynced() {
	for _, f := range s.folders() {
		f.unsure = len(f.earlier) > 0
		f.confirmed = 0
	}
}

func (s *story) those(fit func(*Machine) bool) []*Machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *Machine) bool { return !fit(m) })
}

// isServer reports whether a machine stores at home.
func isServer(m *Machine) bool { return m.Stores() && !m.Far() }

func (s *story) anyone() *Machine      { return pick(s.dice, s.members...) }
func (s *story) servers() []*Machine   { return s.those(isServer) }
func (s *story) withDisks() []*Machine { return s.those(func(m *Machine) bool { return m.Disk > 0 }) }
func (s *story) allBut(x *Machine) []*Machine {
	return s.those(func(m *Machine) bool { return m != x })
}

// copies returns the number of copies that the default layout promises.
func (s *story) copies() int { return min(2, len(s.servers())) }

// ask is Ctl for a request that must succeed.
func ask[T any](m *Machine, request func(context.Context, *node.Node) (T, error)) (answer T) {
	m.home.t.Helper()
	m.home.Must(m.Ctl(func(ctx context.Context, n *node.Node) (err error) {
		answer, err = request(ctx, n)
		return err
	}))
	return answer
}

// durable reports whether dfsctl wait durable would return at once.
func durable(m *Machine, path string) (yes bool) {
	err := m.Ctl(func(ctx context.Context, n *node.Node) (err error) {
		yes, err = n.Durable(ctx, path)
		return err
	})
	return yes && err == nil
}

// weather says whether programs may get errors. It is safe for concurrent use.
type weather struct {
	spell atomic.Int64 // odd during trouble
}

// trouble allows errors until the story has settled.
func (w *weather) trouble() { w.spell.Or(1) }

func (w *weather) clear() { w.spell.Add(w.now() & 1) }

func (w *weather) now() int64 { return w.spell.Load() }

// calmSince reports whether there was no trouble at or after an earlier call of now.
func (w *weather) calmSince(then int64) bool { return then&1 == 0 && then == w.now() }
