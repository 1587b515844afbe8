//go:build linux

package home

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/recovery"
	"dfs/cmd/dfsd/node"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// recoveryFixture is the home of the guide, which is about to lose its server.
type recoveryFixture struct {
	*scenario
	server, desktop, laptop *Machine
	saved                   savedFiles
}

func runRecoveryFixture(t *testing.T, test func(*recoveryFixture)) {
	Run(t, func(h *Home) {
		fx := &recoveryFixture{server: h.Add(serverHardware, nil)}
		fx.desktop = h.Add(Hardware{Capacity: serverHardware.Capacity, Link: serverHardware.Link, Vote: cluster.VoteNo},
			fx.server)
		fx.laptop = h.Add(Hardware{Link: serverHardware.Link, Vote: cluster.VoteNo}, fx.server)
		fx.scenario = &scenario{Home: h, members: slices.Clone(h.machines)}

		fx.awaitHealth()
		fx.saved.save(fx.desktop, 100*kiB)
		fx.Must(fx.desktop.Use(func(d Mount) error {
			return errors.Join(d.Mkdir("/sent"), d.SaveFile("/sent/letter", []byte("sent")))
		}))
		time.Sleep(2 * time.Second)
		test(fx)
	})
}

// awaitRecovery repeats dfsctl cluster recover until its answer is the wanted one.
func (h *recoveryFixture) awaitRecovery(m *Machine, confirm bool, isWanted func(admin.Recovery) bool) {
	h.Await("the answer of "+m.Name, func() error {
		return m.Ctl(func(ctx context.Context, n *node.Node) error {
			r, err := n.Recover(ctx, confirm)
			if err == nil && !isWanted(r) {
				return fmt.Errorf("%+v", r)
			}
			return err
		})
	})
}

func (h *recoveryFixture) recoverOn(m *Machine) {
	h.awaitRecovery(m, true, func(r admin.Recovery) bool { return r.Begun })
	h.awaitRecovered(m)
}

// recoverWhileDesktopIsOff recovers on the laptop, which was on later than the desktop. The desktop stays off.
func (h *recoveryFixture) recoverWhileDesktopIsOff() {
	h.desktop.Stop()
	h.saved.save(h.laptop, 100)
	h.CutPower(h.server)
	h.recoverOn(h.laptop)
}

func (h *recoveryFixture) awaitRecovered(m *Machine) {
	h.Await(m.Name+" serves the recovered drive", func() error {
		s, err := m.Status()
		if err == nil && (s.Cluster.Epoch == "0" || !s.Self.Ready) {
			return fmt.Errorf("epoch %s: %s", s.Cluster.Epoch, s.Self.Reason)
		}
		return err
	})
}

func (h *recoveryFixture) awaitFiles() {
	for _, m := range []*Machine{h.desktop, h.laptop} {
		h.awaitRecovered(m)
		h.Await("the files are back", func() error { return checkFilesReadable(m, h.saved.list()) })
	}
}

func (h *recoveryFixture) rejoin(m *Machine, epoch string, confirm bool) admin.Rejoin {
	return mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Rejoin, error) {
		return n.Rejoin(ctx, epoch, confirm)
	})
}

// requireRejoinBlocked requires that m stays on the old drive, and says why.
func (h *recoveryFixture) requireRejoinBlocked(m *Machine, reason string) {
	time.Sleep(30 * time.Second)
	if r := h.rejoin(m, "", false); r.Epoch != "0" || !strings.Contains(r.Obstacle, reason) {
		h.Failf("%s should wait, because of %q: %+v", m, reason, r)
	}
}

// requireRejoinDoubted is requireRejoinBlocked for a reason that also keeps setup from proposing the rejoin.
func (h *recoveryFixture) requireRejoinDoubted(m *Machine, reason string) {
	h.requireRejoinBlocked(m, reason)
	if r := h.rejoin(m, "", false); !strings.Contains(r.Doubt, reason) {
		h.Failf("%s should doubt the recovered drive, because of %q: %+v", m, reason, r)
	}
}

func (h *recoveryFixture) removeServer(alsoLost ...string) error {
	return h.laptop.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: h.server.Name, AlsoLost: alsoLost})
		return err
	})
}

func TestRecoveryOnNewestSurvivorBringsOthersAlong(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runRecoveryFixture(t, func(h *recoveryFixture) {
		h.desktop.Stop()
		h.saved.save(h.laptop, 100)
		h.CutPower(h.server)
		h.desktop.Start()

		h.awaitRecovery(h.desktop, false, func(r admin.Recovery) bool { return r.Newest == h.laptop.Name })
		h.recoverOn(h.laptop)
		h.awaitFiles()

		h.Await("the server is removed", func() error { return h.removeServer() })
		if r := h.rejoin(h.desktop, "", true); !r.Already || r.Begun {
			h.Failf("a further rejoin: %+v", r)
		}
	})
}

func TestSurvivorRejoinsRecoveredDriveAutomatically(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, runCase := range map[string]func(*recoveryFixture){
		"while it runs": func(h *recoveryFixture) {
			h.saved.save(h.laptop, 100)
			h.CutPower(h.server)
			h.recoverOn(h.laptop)
		},
		"after a power cut": func(h *recoveryFixture) {
			time.Sleep(time.Minute)
			h.CutPower(h.desktop)
			h.saved.save(h.laptop, 100)
			h.CutPower(h.server)
			h.recoverOn(h.laptop)
			h.desktop.Start()
		},
		"and nothing is called lost before": func(h *recoveryFixture) {
			h.recoverWhileDesktopIsOff()
			time.Sleep(30 * time.Second)
			next := fault.NextStep(h.removeServer())
			if !strings.Contains(next, "start "+h.desktop.Name) || strings.Contains(next, "--force-lost") {
				h.Failf("the advice is %q", next)
			}
			h.desktop.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryFixture(t, func(h *recoveryFixture) {
				runCase(h)
				h.awaitFiles()
			})
		})
	}
}

func TestUnsafeRejoinWaitsForOperator(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, runCase := range map[string]func(*recoveryFixture){
		"newer changes":      (*recoveryFixture).checkNewerChangesBlock,
		"another history":    (*recoveryFixture).checkOtherHistoryBlocks,
		"unsent bytes":       (*recoveryFixture).checkUnsentBytesBlock,
		"a sealed journal":   (*recoveryFixture).checkSealedJournalBlocks,
		"no admin":           (*recoveryFixture).checkDemotedAdminBlocks,
		"never an admin":     (*recoveryFixture).checkNonAdminBlocks,
		"given up by name":   (*recoveryFixture).checkGivenUpPeerWaits,
		"the server is back": (*recoveryFixture).checkReturnedServerBlocks,
		"undone by hand":     (*recoveryFixture).checkManualUndoBlocks,
		"undone by a rejoin": (*recoveryFixture).checkUndoByRejoinBlocks,
	} {
		t.Run(name, func(t *testing.T) { runRecoveryFixture(t, runCase) })
	}
}

func (h *recoveryFixture) checkNewerChangesBlock() {
	h.laptop.Stop()
	h.Must(h.desktop.Use(func(d Mount) error { return d.SaveFile("/newer", []byte("newer")) }))
	h.CutPower(h.server)
	h.desktop.SetSide(1)
	h.laptop.Start()

	h.recoverOn(h.laptop)
	h.desktop.SetSide(0)
	h.requireRejoinBlocked(h.desktop, "changes that the recovered drive lacks")
	h.awaitRecovery(h.desktop, true, func(r admin.Recovery) bool {
		return strings.Contains(r.Refused, "recovered already")
	})

	h.rejoin(h.desktop, "", true)
	h.awaitFiles()
}

// checkOtherHistoryBlocks sets the server back, so that the desktop only seems to be behind.
func (h *recoveryFixture) checkOtherHistoryBlocks() {
	h.laptop.Stop()
	backup := h.server.Backup()
	h.saved.save(h.desktop, 100)

	h.desktop.Stop()
	h.server.Stop()
	h.server.Restore(backup)
	h.server.Start()
	h.laptop.Start()
	h.Await("it serves", h.laptop.Ready)

	h.saved.save(h.laptop, slices.Repeat([]int{100}, 20)...)
	h.CutPower(h.server)
	h.recoverOn(h.laptop)
	h.desktop.Start()

	h.requireRejoinBlocked(h.desktop, "changes that the recovered drive lacks")
	if r := h.rejoin(h.desktop, "", false); r.Entries > 0 {
		h.Failf("its log is longer: %+v", r)
	}
}

func (h *recoveryFixture) checkUnsentBytesBlock() {
	waited := false
	err := h.desktop.Use(func(d Mount) error {
		return d.Create("/open", func(f File) error {
			h.saved.save(h.laptop, 100)
			h.Must(f.WriteAt([]byte("only in memory"), 0))
			h.CutPower(h.server)
			h.recoverOn(h.laptop)
			h.requireRejoinBlocked(h.desktop, "not sent yet")
			if r := h.rejoin(h.desktop, "", false); !slices.Equal(r.Open, []string{"/open"}) {
				h.Failf("the preview names %q", r.Open)
			}
			waited = true
			return nil
		})
	})
	if !waited {
		h.Must(err)
	}
}

func (h *recoveryFixture) checkSealedJournalBlocks() {
	h.Must(h.desktop.Use(func(d Mount) error {
		h.Must(errors.Join(d.Mkdir("/new"), d.SaveFile("/new/first", []byte("sent"))))
		h.desktop.SetSide(1)
		return d.Create("/new/second", func(f File) error { return f.WriteAt([]byte("unsent"), 0) })
	}))

	h.recoverWhileDesktopIsOff()
	h.desktop.SetSide(0)
	h.desktop.Start()
	h.requireRejoinBlocked(h.desktop, "not sent yet")
}

// checkDemotedAdminBlocks cuts the desktop's power, so that only its log may know the laptop's role.
func (h *recoveryFixture) checkDemotedAdminBlocks() {
	h.desktop.Stop()
	h.desktop.Start()
	h.awaitHealth()

	mustCtl(h.server, func(ctx context.Context, n *node.Node) (admin.PeerRole, error) {
		return n.SetRole(ctx, admin.PeerRole{Peer: h.laptop.Name, Role: "user"})
	})
	h.recoverAsUser(h.laptop)
}

func (h *recoveryFixture) checkNonAdminBlocks() {
	h.laptop.Stop()

	guest := h.Build(Hardware{Link: serverHardware.Link}, h.server)
	guest.token = mustCtl(h.server, func(ctx context.Context, n *node.Node) (string, error) {
		t, err := n.CreateToken(ctx, admin.TokenAsk{Uses: 1, Role: "user"})
		return t.Text, err
	})

	guest.Start()
	h.Await("it serves", guest.Ready)
	time.Sleep(time.Minute)
	h.recoverAsUser(guest)
}

func (h *recoveryFixture) recoverAsUser(m *Machine) {
	h.saved.save(h.server, 100, 100)
	h.CutPower(h.desktop)
	h.saved.save(h.server, 100)
	time.Sleep(10 * time.Second)

	h.CutPower(h.server)
	h.recoverOn(m)
	h.desktop.Start()
	h.requireRejoinDoubted(h.desktop, "admin")
}

func (h *recoveryFixture) checkGivenUpPeerWaits() {
	h.recoverWhileDesktopIsOff()
	time.Sleep(30 * time.Second)
	if next := fault.NextStep(h.removeServer(h.desktop.Name)); !strings.Contains(next, "--force-lost") {
		h.Failf("the advice is %q", next)
	}

	h.laptop.Stop()
	h.laptop.Start()
	h.desktop.Start()
	h.requireRejoinBlocked(h.desktop, "it was declared lost")
}

func (h *recoveryFixture) checkReturnedServerBlocks() {
	h.recoverWhileDesktopIsOff()
	h.server.Start()
	h.requireRejoinBlocked(h.server, "it was declared lost")

	h.desktop.Start()
	h.requireRejoinDoubted(h.desktop, "still runs")
	h.rejoin(h.server, "", true)
	h.awaitFiles()
}

// checkManualUndoBlocks follows cluster/recovery/DESIGN.md.
func (h *recoveryFixture) checkManualUndoBlocks() {
	h.recoverWhileDesktopIsOff()
	h.desktop.Start()
	h.awaitFiles()

	h.desktop.Stop()
	backup := h.desktop.Backup()
	data := filepath.Join(backup.dir, "data")
	for _, part := range []string{"log", "state", "checkpoint", "journal"} {
		h.Must(os.RemoveAll(filepath.Join(data, part)))
		err := os.Rename(filepath.Join(recovery.AsideDirs(data)[0], part), filepath.Join(data, part))
		if !os.IsNotExist(err) {
			h.Must(err)
		}
	}
	h.Must(os.Remove(filepath.Join(data, "identity", "epoch.json")))

	h.desktop.Restore(backup)
	h.desktop.RemoveAside()
	h.desktop.Start()
	h.requireRejoinDoubted(h.desktop, "undone")
}

func (h *recoveryFixture) checkUndoByRejoinBlocks() {
	h.saved.save(h.laptop, 100)
	h.server.SetSide(1)
	h.recoverOn(h.laptop)
	h.awaitFiles()

	h.server.SetSide(0)
	h.requireRejoinBlocked(h.server, "it was declared lost")
	if r := h.rejoin(h.desktop, "0", true); !slices.Equal(r.Followers, []string{h.laptop.Name}) {
		h.Failf("it waits for %q", r.Followers)
	}

	h.requireRejoinDoubted(h.desktop, "undone")
	if s, err := h.desktop.Status(); err != nil || !strings.Contains(s.Self.Reason, "--epoch 0") {
		h.Failf("its status says %q, %v", s.Self.Reason, err)
	}

	h.rejoin(h.laptop, "", true)
	h.Await("the old drive works", func() error { return checkFilesReadable(h.desktop, h.saved.list()) })
}
