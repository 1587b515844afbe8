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

	users              []*simulatedUser
	album              *folderModel // belongs to none of them
	counter            lockedCounter
	syncedFolders      syncedFolderState
	scheduledSnapshots []string     // snapshots that a schedule has taken
	striped            bool         // a folder has a layout with parity
	writeBack          bool         // the whole drive has commit=writeback
	nameCounter        atomic.Int64 // given out so far
	writtenBytes       atomic.Int64 // bytes
	movedTo            sync.Map     // has the paths to which people have moved files

	editing  chan *Machine // gets the machine on which changes begin, if somebody waits for that
	trouble  troubleTracker
	offTimes sync.Map // since when a Machine has been off
	leavers  sync.Map // has the machines that began to leave while people used them
}

// newRandomScenario draws the machines of a home.
func newRandomScenario(h *Home, rng randomSource, machines int) *scenario {
	hardware := []Hardware{rng.hardware(true)}
	for len(hardware) < machines {
		hardware = append(hardware, rng.newcomerHardware())
	}
	return newScenario(h, rng, hardware...)
}

func newScenario(h *Home, rng randomSource, machines ...Hardware) *scenario {
	s := &scenario{Home: h, rng: rng, eventCounts: map[string]int{}, editing: make(chan *Machine)}
	s.members = []*Machine{h.Add(machines[0], nil)}
	for _, hw := range machines[1:] {
		s.members = append(s.members, h.Add(hw, s.members[0]))
	}

	s.users = []*simulatedUser{{scenario: s}, {scenario: s}}
	s.awaitHealth()
	s.Must(s.members[0].Use(func(rng Mount) error { return rng.SaveFile(counterPath, nil) }))
	return s
}

// newcomerHardware draws a further machine. One in four is a laptop that stores nothing.
func (rng randomSource) newcomerHardware() Hardware { return rng.hardware(!rng.oneIn(4)) }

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
		time.Sleep(time.Until(m.onlineAt))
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

// runUnderLoad lets the users work on all machines, from a moment before action until it has returned.
func (s *scenario) runUnderLoad(action func()) {
	ctx, stop := context.WithCancel(context.Background())
	var programs sync.WaitGroup
	defer func() {
		stop()
		for _, m := range s.members {
			m.programs.Thaw() // action may have failed during a sleep
		}
		programs.Wait()
		if s.Failed() {
			runtime.Goexit()
		}
	}()

	for _, u := range s.users {
		u.rng = s.rng.fork()
		u.machines = s.members
		programs.Go(func() { u.runPrograms(ctx) })
	}
	s.startSyncedFolderUsers(ctx, &programs)
	time.Sleep(s.rng.upTo(3 * time.Second))
	action()
}

// announceEditing tells an outage that waits in pickVictim that a machine makes changes.
func (s *scenario) announceEditing(m *Machine) {
	select {
	case s.editing <- m:
	default:
	}
}

func (s *scenario) hasLeft(m *Machine) bool {
	_, left := s.leavers.Load(m)
	return left
}

// newGuest returns an extra user, whose programs an event chooses.
func (s *scenario) newGuest() *simulatedUser {
	return &simulatedUser{scenario: s, rng: s.rng.fork(), machines: s.members}
}

func (s *scenario) newName(prefix string) string { return fmt.Sprint(prefix, s.nameCounter.Add(1)) }

func (s *scenario) folders() (all []*folderModel) {
	for _, u := range s.users {
		all = append(all, u.folders...)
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
		f.uncertain = len(f.earlierStates) > 0
		f.confirmed = 0
	}
}

func (s *scenario) membersWhere(matches func(*Machine) bool) []*Machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *Machine) bool { return !matches(m) })
}

// isServer reports whether a machine stores at home.
func isServer(m *Machine) bool { return m.Stores() && !m.IsFar() }

func (s *scenario) randomMember() *Machine { return pick(s.rng, s.members...) }
func (s *scenario) servers() []*Machine    { return s.membersWhere(isServer) }
func (s *scenario) membersWithExtraDisk() []*Machine {
	return s.membersWhere(func(m *Machine) bool { return m.Disk > 0 })
}
func (s *scenario) membersExcept(excluded *Machine) []*Machine {
	return s.membersWhere(func(m *Machine) bool { return m != excluded })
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
func isDurable(m *Machine, path string) (durable bool) {
	err := m.Ctl(func(ctx context.Context, n *node.Node) (err error) {
		durable, err = n.Durable(ctx, path)
		return err
	})
	return durable && err == nil
}

// troubleTracker says whether programs may get errors. It is safe for concurrent use.
type troubleTracker struct {
	counter atomic.Int64 // odd during trouble
}

// begin allows errors until the scenario has settled.
func (t *troubleTracker) begin() { t.counter.Or(1) }

func (t *troubleTracker) clear() { t.counter.Add(t.phase() & 1) }

func (t *troubleTracker) phase() int64 { return t.counter.Load() }

// noneSince reports whether there was no trouble at or after an earlier call of phase.
func (t *troubleTracker) noneSince(phase int64) bool { return phase&1 == 0 && phase == t.phase() }
