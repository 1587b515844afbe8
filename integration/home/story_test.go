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

// scenario is one home, and all that its drive should contain.
type scenario struct {
	*Home
	rng         randomSource
	members     []*Machine
	eventCounts map[string]int // events, by their names

	people        []*simulatedUser
	album         *folderModel // belongs to none of them
	counter       lockedCounter
	syncedFolders syncedFolderState
	scheduled     []string     // snapshots that a schedule has taken
	striped       bool         // a folder has a layout with parity
	nameCounter   atomic.Int64 // given out so far
	written       atomic.Int64 // bytes
	movedTo       sync.Map     // has the paths to which people have moved files

	editing chan *Machine // gets the machine on which changes begin, if somebody waits for that
	trouble troubleTracker
	off     sync.Map // since when a Machine has been off
	left    sync.Map // has the machines that began to leave while people used them
}

// newRandomScenario draws the machines of a home.
func newRandomScenario(h *Home, d randomSource, machines int) *scenario {
	all := []Hardware{d.hardware(true)}
	for len(all) < machines {
		all = append(all, d.newcomerHardware())
	}
	return newScenario(h, d, all...)
}

func newScenario(h *Home, d randomSource, machines ...Hardware) *scenario {
	s := &scenario{Home: h, rng: d, eventCounts: map[string]int{}, editing: make(chan *Machine)}
	s.members = []*Machine{h.Add(machines[0], nil)}
	for _, w := range machines[1:] {
		s.members = append(s.members, h.Add(w, s.members[0]))
	}

	s.people = []*simulatedUser{{scenario: s}, {scenario: s}}
	s.awaitHealth()
	s.Must(s.members[0].Use(func(d Mount) error { return d.SaveFile(counterPath, nil) }))
	return s
}

// newcomerHardware draws a further machine. One in four is a laptop that stores nothing.
func (d randomSource) newcomerHardware() Hardware { return d.hardware(!d.oneIn(4)) }

// addRandomMachine lets a machine join.
func (s *scenario) addRandomMachine() {
	s.members = append(s.members, s.Add(s.rng.newcomerHardware(), s.members[0]))
}

// runEvent lets an event happen, and checks the drive afterwards.
func (s *scenario) runEvent(e scenarioEvent) {
	s.Logf("======== %s", e.name)
	s.eventCounts[e.name]++
	eventsRun.Store(e.name, true)
	e.run(s)
	s.settleAndCheck()
}

// settleAndCheck waits until the drive has got over all trouble, and runs the checkers.
func (s *scenario) settleAndCheck() {
	s.awaitHealth()
	if !s.trouble.noneSince(s.trouble.phase()) {
		s.consumeDroppedBytesErrors()
	}
	s.trouble.clear()
	s.Logf("all is well")
	for _, check := range checkers {
		check(s)
	}
}

// consumeDroppedBytesErrors takes the one error that the next fsync of a file gets after its machine has dropped bytes.
func (s *scenario) consumeDroppedBytesErrors() {
	for _, m := range s.members {
		if marks, _ := filepath.Glob(filepath.Join(m.dir, "data", "journal", "dropped.*")); len(marks) == 0 {
			continue
		}

		paths := []string{counterPath}
		for _, f := range s.folders() {
			seen, _ := readDirFiles(m, f.path) // the checkers judge its errors
			for name := range seen {
				paths = append(paths, f.pathOf(name))
			}
		}
		for _, path := range paths {
			s.Must(ignoreErr(m.Use(func(d Mount) error { return d.Edit(path, File.Sync) }), fault.Ended))
		}
	}
}

func (s *scenario) awaitHealth() {
	for _, m := range s.members {
		time.Sleep(time.Until(m.online))
	}
	s.Await("the drive is healthy and durable", func() error {
		for _, m := range s.members {
			if err := m.Healthy(); err != nil {
				return fmt.Errorf("%s: %w", m, err)
			}
			if status, err := m.Status(); err != nil || status.PendingBytes > 0 || !isDurable(m, "/") {
				return fmt.Errorf("%s: not durable, %d bytes are pending", m, status.PendingBytes)
			}
		}
		return nil
	})
}

// runUnderLoad lets the people use all machines, from a moment before meanwhile until it has returned.
func (s *scenario) runUnderLoad(meanwhile func()) {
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
		p.rng = s.rng.fork()
		p.machines = s.members
		programs.Go(func() { p.runPrograms(ctx) })
	}
	s.startSyncedFolderUsers(ctx, &programs)
	time.Sleep(s.rng.upTo(3 * time.Second))
	meanwhile()
}

// announceEditing tells an outage that waits in pickVictim that a machine makes changes.
func (s *scenario) announceEditing(m *Machine) {
	select {
	case s.editing <- m:
	default:
	}
}

func (s *scenario) hasLeft(m *Machine) bool {
	_, left := s.left.Load(m)
	return left
}

// newGuest returns a person whom an event directs.
func (s *scenario) newGuest() *simulatedUser {
	return &simulatedUser{scenario: s, rng: s.rng.fork(), machines: s.members}
}

func (s *scenario) newName(prefix string) string { return fmt.Sprint(prefix, s.nameCounter.Add(1)) }

func (s *scenario) folders() (all []*folderModel) {
	for _, p := range s.people {
		all = append(all, p.folders...)
	}
	return append(all, s.album)
}

// allowLossOfEarlyChanges follows a power cut of these machines, or their death.
func (s *scenario) allowLossOfEarlyChanges(machines ...*Machine) {
	for _, f := range s.folders() {
		f.allowLossOfEarlyChanges(machines...)
	}
}

// allowLossOfUnsyncedChanges follows the death of the only voter, which may take the end of the log with it.
func (s *scenario) allowLossOfUnsyncedChanges() {
	for _, f := range s.folders() {
		f.unsure = len(f.earlier) > 0
		f.confirmed = 0
	}
}

func (s *scenario) membersWhere(fit func(*Machine) bool) []*Machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *Machine) bool { return !fit(m) })
}

// isServer reports whether a machine stores at home.
func isServer(m *Machine) bool { return m.Stores() && !m.Far() }

func (s *scenario) randomMember() *Machine { return pick(s.rng, s.members...) }
func (s *scenario) servers() []*Machine    { return s.membersWhere(isServer) }
func (s *scenario) membersWithExtraDisk() []*Machine {
	return s.membersWhere(func(m *Machine) bool { return m.Disk > 0 })
}
func (s *scenario) membersExcept(x *Machine) []*Machine {
	return s.membersWhere(func(m *Machine) bool { return m != x })
}

// promisedCopies returns the number of copies that the default layout promises.
func (s *scenario) promisedCopies() int { return min(2, len(s.servers())) }

// mustCtl is Ctl for a request that must succeed.
func mustCtl[T any](m *Machine, request func(context.Context, *node.Node) (T, error)) (answer T) {
	m.home.t.Helper()
	m.home.Must(m.Ctl(func(ctx context.Context, n *node.Node) (err error) {
		answer, err = request(ctx, n)
		return err
	}))
	return answer
}

// isDurable reports whether dfsctl wait durable would return at once.
func isDurable(m *Machine, path string) (yes bool) {
	err := m.Ctl(func(ctx context.Context, n *node.Node) (err error) {
		yes, err = n.Durable(ctx, path)
		return err
	})
	return yes && err == nil
}

// troubleTracker says whether programs may get errors. It is safe for concurrent use.
type troubleTracker struct {
	counter atomic.Int64 // odd during trouble
}

// begin allows errors until the scenario has settled.
func (w *troubleTracker) begin() { w.counter.Or(1) }

func (w *troubleTracker) clear() { w.counter.Add(w.phase() & 1) }

func (w *troubleTracker) phase() int64 { return w.counter.Load() }

// noneSince reports whether there was no trouble at or after an earlier call of phase.
func (w *troubleTracker) noneSince(then int64) bool { return then&1 == 0 && then == w.phase() }
