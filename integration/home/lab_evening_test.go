//go:build linux

package home

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cluster/voters"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

// officeWorkload has the files that people have saved. Any error of theirs fails the test.
type officeWorkload struct {
	*Home

	mu                  sync.Mutex
	savesStarted, reads int
	saved               []string
}

// documentAt returns the contents of a file: 20 kB, or 100 kB, which are too many for the log.
func documentAt(path string) []byte {
	size := 20_000
	if strings.HasSuffix(path, "0") {
		size = 100_000
	}
	return bytes.Repeat([]byte(path), size/len(path))
}

// save saves a new file as an editor does.
func (w *officeWorkload) save(m *Machine) {
	w.mu.Lock()
	path := fmt.Sprint("/document-", w.savesStarted)
	w.savesStarted++
	w.mu.Unlock()

	w.Logf("    %s saves %s", m, path)
	err := m.Use(func(d Mount) error {
		if err := d.SaveFile(path+"~", documentAt(path)); err != nil {
			return err
		}
		return d.Rename(path+"~", path, 0)
	})
	if err != nil {
		w.Failf("%s saves %s: %v", m, path, err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.saved = append(w.saved, path)
}

// readNewest reads the last n saved files.
func (w *officeWorkload) readNewest(m *Machine, n int) {
	w.mu.Lock()
	paths := w.saved[max(0, len(w.saved)-n):]
	w.reads += len(paths)
	w.mu.Unlock()

	w.Must(m.Use(func(d Mount) error {
		for _, path := range paths {
			if got, err := d.ReadFile(path); err != nil || !bytes.Equal(got, documentAt(path)) {
				return fmt.Errorf("%s reads %d bytes of %s: %v", m, len(got), path, err)
			}
		}
		return nil
	}))
}

// runDuring saves and reads on the machines until action has returned. Then each saves again, and one reads all files.
func (w *officeWorkload) runDuring(machines []*Machine, action func()) {
	ctx, stop := context.WithCancel(context.Background())
	var users sync.WaitGroup
	finish := func() {
		stop()
		users.Wait()
	}
	defer finish() // action may fail the test

	for _, m := range machines {
		users.Go(func() { w.runOn(ctx, m) })
	}
	action()
	finish()
	w.readNewest(machines[len(machines)-1], len(w.saved))
}

// runOn slows down with time, because saves in a long night would cost much and show little.
func (w *officeWorkload) runOn(ctx context.Context, m *Machine) {
	for pause := time.Second; ctx.Err() == nil; pause = min(pause+pause/2, time.Minute) {
		w.save(m)
		w.readNewest(m, 5)
		clock.Sleep(ctx, pause)
	}
	w.save(m)
}

func runInParallel(machines []*Machine, action func(*Machine)) {
	var running sync.WaitGroup
	for _, m := range machines {
		running.Go(func() { action(m) })
	}
	running.Wait()
}

func (w *officeWorkload) switchOn(machines ...*Machine) {
	for _, m := range machines {
		m.Start()
	}
	for _, m := range machines {
		w.Await(m.Name+" serves", m.Ready)
	}
}

// rebootInTurn restarts the servers one after another, while people work on the other servers and on the desks.
func (w *officeWorkload) rebootInTurn(servers, desks []*Machine) {
	for i, m := range servers {
		others := slices.Concat(servers[:i], servers[i+1:], desks)
		w.runDuring(others, func() {
			m.Stop()
			time.Sleep(10 * time.Second)
			w.Must(checkAllVote(others[0], servers))
		})
		w.runDuring(others, func() { w.switchOn(m) })
		w.Await("the drive is healthy", m.Healthy)
	}
}

// checkAllVote returns nil if the status of m says that the machines vote.
func checkAllVote(m *Machine, machines []*Machine) error {
	for _, voter := range machines {
		if !peerStatus(m, voter).Voter {
			return fmt.Errorf("%s has no vote", voter)
		}
	}
	return nil
}

// restartAfterNight starts only the servers after a night without any machine, and then the desks.
func (w *officeWorkload) restartAfterNight(servers, desks []*Machine) {
	runInParallel(servers, (*Machine).Stop)
	time.Sleep(10 * time.Hour)
	w.switchOn(servers...)
	w.runDuring(servers, func() {})
	w.runDuring(servers, func() { w.switchOn(desks...) })
	w.runDuring(desks, func() {})
}

// awaitAdvice waits until the status of m advises exactly these of the settings that an office needs.
func (w *officeWorkload) awaitAdvice(m *Machine, want ...string) {
	w.Await(fmt.Sprintf("the status advises %q", want), func() error {
		s, err := m.Status()
		advice := s.Cluster.VoteAdvice + "; " + s.Cluster.Note
		for _, setting := range []string{"vote yes", "vote no", "zone desks"} {
			if strings.Contains(advice, "dfsd config set "+setting) != slices.Contains(want, setting) {
				return fmt.Errorf("it says %q", advice)
			}
		}
		return err
	})
}

// The leader is the last voter with --vote auto, so it must give up its own vote.
func TestLeaderGivesItsVoteToAServer(t *testing.T) {
	Run(t, func(h *Home) {
		desktop := h.Add(serverHardware, nil)
		servers := []*Machine{h.Add(serverHardware, desktop), h.Add(serverHardware, desktop)}

		for _, m := range servers {
			h.Await("the drive is healthy", m.Healthy)
			m.Stop()
			m.Vote = cluster.VoteYes
			m.Start()
			h.Await(m.Name+" serves", m.Ready)
		}
		if s, err := desktop.Status(); err != nil || s.Cluster.Leader != s.Self.ID {
			h.Failf("the desktop does not lead: %v", err)
		}

		(&officeWorkload{Home: h}).runDuring([]*Machine{desktop}, func() {
			servers = append(servers, h.Add(labServer, desktop))
			h.Await("only the servers vote", func() error {
				return errUnless(checkAllVote(desktop, servers) == nil && !peerStatus(desktop, desktop).Voter)
			})
		})
	})
}

// A faulty server returns for a moment while another one reboots.
func TestFaultyServerTakesNoVoteDuringAReboot(t *testing.T) {
	testenv.NeedAll(t, "it simulates four machines")
	Run(t, func(h *Home) {
		w := &officeWorkload{Home: h}
		first := h.Add(labServer, nil)
		rebooting := h.Add(labServer, first)
		faulty := h.Add(labServer, first)
		desktop := h.Add(serverHardware, first)
		h.Await("the drive is healthy", first.Healthy)

		faulty.Stop()
		time.Sleep(voters.Grace + time.Minute)
		w.Must(checkAllVote(first, []*Machine{first, rebooting, desktop}))

		rebooting.Stop()
		time.Sleep(10 * time.Second)
		w.switchOn(faulty)
		time.Sleep(30 * time.Second)
		h.CutPower(faulty)
		w.save(first)
	})
}

// Seven desktops join with the defaults, and three servers after them. The desktops keep --vote auto.
func TestServersTakeOverFromDesktopsWithoutErrors(t *testing.T) {
	testenv.NeedAll(t, "it simulates ten machines")
	Run(t, func(h *Home) {
		w := &officeWorkload{Home: h}
		desks := []*Machine{h.Add(serverHardware, nil)}
		for range 6 {
			desks = append(desks, h.Add(serverHardware, desks[0]))
		}

		w.awaitAdvice(desks[0], "vote yes", "vote no")
		var servers []*Machine
		w.runDuring(desks, func() {
			for range labServers {
				servers = append(servers, h.Add(labServer, desks[0]))
			}
			h.Await("the servers vote", func() error { return checkAllVote(desks[0], servers) })
		})

		w.awaitAdvice(servers[0], "zone desks")
		for _, m := range desks {
			m.Stop()
			m.Zone = "desks"
			w.switchOn(m)
		}
		w.awaitAdvice(servers[0])
		h.Await("the copies have moved", servers[0].Healthy)

		w.rebootInTurn(servers, desks[:1])
		servers[2].Stop() // for so long that a desktop gets its vote
		time.Sleep(10 * time.Minute)
		w.Must(errUnless(!peerStatus(servers[0], servers[2]).Voter))
		w.switchOn(servers[2])
		time.Sleep(10 * time.Second)

		w.runDuring(servers, func() {
			runInParallel(desks, (*Machine).Stop)
			time.Sleep(voters.Grace + time.Minute)
		})
		w.restartAfterNight(servers, desks)
		w.runDuring(servers, func() { h.CutPower(desks...) })
	})
}

// Programs on the running machines of a lab see no error, however the others go off and on.
func TestLabShutdownAndRestartCauseNoErrors(t *testing.T) {
	testenv.NeedAll(t, "it simulates thirty machines")
	runLab(t, labWorkstations, func(l *labFixture) {
		w := &officeWorkload{Home: l.Home}
		servers := l.members[:labServers]
		desks := l.workstations
		late, stopped, unplugged := desks[:3], desks[3:15], desks[15:]
		w.runDuring(desks, func() {})
		w.rebootInTurn(servers, late)

		w.runDuring(slices.Concat(late, unplugged), func() { runInParallel(stopped, (*Machine).Stop) })
		w.runDuring(late, func() {
			l.CutPower(unplugged...)
			time.Sleep(testenv.ByTier(0, 20*time.Second, AwaitTimeout)) // the longest time lets them be declared dead
		})

		for _, m := range servers {
			w.runDuring(late, func() { l.CutPower(m) })
			w.runDuring(late, func() { w.switchOn(m) })
			l.Await("the drive is healthy", m.Healthy)
		}
		w.runDuring(servers, func() { runInParallel(late, (*Machine).Stop) })

		w.restartAfterNight(servers, desks)
		l.awaitHealth()
		w.awaitAdvice(desks[0])
		t.Logf("%d saves and %d reads", len(w.saved), w.reads)
	})
}
