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

func runRecoveryFixture(t *testing.T, play func(*recoveryFixture)) {
	Run(t, func(h *Home) {
		b := &recoveryFixture{server: h.Add(serverHardware, nil)}
		b.desktop = h.Add(Hardware{Capacity: serverHardware.Capacity, Link: serverHardware.Link, Vote: cluster.VoteNo},
			b.server)
		b.laptop = h.Add(Hardware{Link: serverHardware.Link, Vote: cluster.VoteNo}, b.server)
		b.scenario = &scenario{Home: h, members: slices.Clone(h.machines)}

		b.awaitHealth()
		b.saved.save(b.desktop, 100*kiB)
		b.Must(b.desktop.Use(func(d Mount) error {
			return errors.Join(d.Mkdir("/sent"), d.SaveFile("/sent/letter", []byte("sent")))
		}))
		time.Sleep(2 * time.Second)
		play(b)
	})
}

// awaitRecovery repeats dfsctl cluster recover until its answer is the wanted one.
func (b *recoveryFixture) awaitRecovery(m *Machine, yes bool, wanted func(admin.Recovery) bool) {
	b.Await("the answer of "+m.Name, func() error {
		return m.Ctl(func(ctx context.Context, n *node.Node) error {
			r, err := n.Recover(ctx, yes)
			if err == nil && !wanted(r) {
				return fmt.Errorf("%+v", r)
			}
			return err
		})
	})
}

func (b *recoveryFixture) recoverOn(m *Machine) {
	b.awaitRecovery(m, true, func(r admin.Recovery) bool { return r.Begun })
	b.awaitRecovered(m)
}

// recoverWhileDesktopIsOff recovers on the laptop, which was on later than the desktop. The desktop stays off.
func (b *recoveryFixture) recoverWhileDesktopIsOff() {
	b.desktop.Stop()
	b.saved.save(b.laptop, 100)
	b.CutPower(b.server)
	b.recoverOn(b.laptop)
}

func (b *recoveryFixture) awaitRecovered(m *Machine) {
	b.Await(m.Name+" serves the recovered drive", func() error {
		s, err := m.Status()
		if err == nil && (s.Cluster.Epoch == "0" || !s.Self.Ready) {
			return fmt.Errorf("epoch %s: %s", s.Cluster.Epoch, s.Self.Reason)
		}
		return err
	})
}

func (b *recoveryFixture) awaitFiles() {
	for _, m := range []*Machine{b.desktop, b.laptop} {
		b.awaitRecovered(m)
		b.Await("the files are back", func() error { return checkFilesReadable(m, b.saved.list()) })
	}
}

func (b *recoveryFixture) rejoin(m *Machine, epoch string, yes bool) admin.Rejoin {
	return mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Rejoin, error) {
		return n.Rejoin(ctx, epoch, yes)
	})
}

// requireRejoinBlocked requires that m stays on the old drive, and says why.
func (b *recoveryFixture) requireRejoinBlocked(m *Machine, why string) {
	time.Sleep(30 * time.Second)
	if r := b.rejoin(m, "", false); r.Epoch != "0" || !strings.Contains(r.Obstacle, why) {
		b.Failf("%s should wait, because of %q: %+v", m, why, r)
	}
}

// requireRejoinDoubted is requireRejoinBlocked for a reason that also keeps setup from proposing the rejoin.
func (b *recoveryFixture) requireRejoinDoubted(m *Machine, why string) {
	b.requireRejoinBlocked(m, why)
	if r := b.rejoin(m, "", false); !strings.Contains(r.Doubt, why) {
		b.Failf("%s should doubt the recovered drive, because of %q: %+v", m, why, r)
	}
}

func (b *recoveryFixture) removeServer(alsoLost ...string) error {
	return b.laptop.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: b.server.Name, AlsoLost: alsoLost})
		return err
	})
}

func TestRecoveryOnNewestSurvivorBringsOthersAlong(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runRecoveryFixture(t, func(b *recoveryFixture) {
		b.desktop.Stop()
		b.saved.save(b.laptop, 100)
		b.CutPower(b.server)
		b.desktop.Start()

		b.awaitRecovery(b.desktop, false, func(r admin.Recovery) bool { return r.Newest == b.laptop.Name })
		b.recoverOn(b.laptop)
		b.awaitFiles()

		b.Await("the server is removed", func() error { return b.removeServer() })
		if r := b.rejoin(b.desktop, "", true); !r.Already || r.Begun {
			b.Failf("a further rejoin: %+v", r)
		}
	})
}

func TestSurvivorRejoinsRecoveredDriveAutomatically(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, play := range map[string]func(*recoveryFixture){
		"while it runs": func(b *recoveryFixture) {
			b.saved.save(b.laptop, 100)
			b.CutPower(b.server)
			b.recoverOn(b.laptop)
		},
		"after a power cut": func(b *recoveryFixture) {
			time.Sleep(time.Minute)
			b.CutPower(b.desktop)
			b.saved.save(b.laptop, 100)
			b.CutPower(b.server)
			b.recoverOn(b.laptop)
			b.desktop.Start()
		},
		"and nothing is called lost before": func(b *recoveryFixture) {
			b.recoverWhileDesktopIsOff()
			time.Sleep(30 * time.Second)
			next := fault.NextStep(b.removeServer())
			if !strings.Contains(next, "start "+b.desktop.Name) || strings.Contains(next, "--force-lost") {
				b.Failf("the advice is %q", next)
			}
			b.desktop.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryFixture(t, func(b *recoveryFixture) {
				play(b)
				b.awaitFiles()
			})
		})
	}
}

func TestUnsafeRejoinWaitsForOperator(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, play := range map[string]func(*recoveryFixture){
		"newer changes":      (*recoveryFixture).newerChanges,
		"another history":    (*recoveryFixture).anotherHistory,
		"unsent bytes":       (*recoveryFixture).unsentBytes,
		"a sealed journal":   (*recoveryFixture).sealedJournal,
		"no admin":           (*recoveryFixture).noAdmin,
		"never an admin":     (*recoveryFixture).neverAnAdmin,
		"given up by name":   (*recoveryFixture).givenUpByName,
		"the server is back": (*recoveryFixture).serverIsBack,
		"undone by hand":     (*recoveryFixture).undoneByHand,
		"undone by a rejoin": (*recoveryFixture).undoneByARejoin,
	} {
		t.Run(name, func(t *testing.T) { runRecoveryFixture(t, play) })
	}
}

func (b *recoveryFixture) newerChanges() {
	b.laptop.Stop()
	b.Must(b.desktop.Use(func(d Mount) error { return d.SaveFile("/newer", []byte("newer")) }))
	b.CutPower(b.server)
	b.desktop.Move(1)
	b.laptop.Start()

	b.recoverOn(b.laptop)
	b.desktop.Move(0)
	b.requireRejoinBlocked(b.desktop, "changes that the recovered drive lacks")
	b.awaitRecovery(b.desktop, true, func(r admin.Recovery) bool {
		return strings.Contains(r.Refused, "recovered already")
	})

	b.rejoin(b.desktop, "", true)
	b.awaitFiles()
}

// anotherHistory sets the server back, so that the desktop only seems to be behind.
func (b *recoveryFixture) anotherHistory() {
	b.laptop.Stop()
	earlier := b.server.Backup()
	b.saved.save(b.desktop, 100)

	b.desktop.Stop()
	b.server.Stop()
	b.server.Restore(earlier)
	b.server.Start()
	b.laptop.Start()
	b.Await("it serves", b.laptop.Ready)

	b.saved.save(b.laptop, slices.Repeat([]int{100}, 20)...)
	b.CutPower(b.server)
	b.recoverOn(b.laptop)
	b.desktop.Start()

	b.requireRejoinBlocked(b.desktop, "changes that the recovered drive lacks")
	if r := b.rejoin(b.desktop, "", false); r.Entries > 0 {
		b.Failf("its log is longer: %+v", r)
	}
}

func (b *recoveryFixture) unsentBytes() {
	waited := false
	err := b.desktop.Use(func(d Mount) error {
		return d.Create("/open", func(f File) error {
			b.saved.save(b.laptop, 100)
			b.Must(f.WriteAt([]byte("only in memory"), 0))
			b.CutPower(b.server)
			b.recoverOn(b.laptop)
			b.requireRejoinBlocked(b.desktop, "not sent yet")
			if r := b.rejoin(b.desktop, "", false); !slices.Equal(r.Open, []string{"/open"}) {
				b.Failf("the preview names %q", r.Open)
			}
			waited = true
			return nil
		})
	})
	if !waited {
		b.Must(err)
	}
}

func (b *recoveryFixture) sealedJournal() {
	b.Must(b.desktop.Use(func(d Mount) error {
		b.Must(errors.Join(d.Mkdir("/new"), d.SaveFile("/new/first", []byte("sent"))))
		b.desktop.Move(1)
		return d.Create("/new/second", func(f File) error { return f.WriteAt([]byte("unsent"), 0) })
	}))

	b.recoverWhileDesktopIsOff()
	b.desktop.Move(0)
	b.desktop.Start()
	b.requireRejoinBlocked(b.desktop, "not sent yet")
}

// noAdmin cuts the desktop's power, so that only its log may know the laptop's role.
func (b *recoveryFixture) noAdmin() {
	b.desktop.Stop()
	b.desktop.Start()
	b.awaitHealth()

	mustCtl(b.server, func(ctx context.Context, n *node.Node) (admin.PeerRole, error) {
		return n.SetRole(ctx, admin.PeerRole{Peer: b.laptop.Name, Role: "user"})
	})
	b.recoverAsUser(b.laptop)
}

func (b *recoveryFixture) neverAnAdmin() {
	b.laptop.Stop()

	guest := b.Build(Hardware{Link: serverHardware.Link}, b.server)
	guest.token = mustCtl(b.server, func(ctx context.Context, n *node.Node) (string, error) {
		t, err := n.CreateToken(ctx, admin.TokenAsk{Uses: 1, Role: "user"})
		return t.Text, err
	})

	guest.Start()
	b.Await("it serves", guest.Ready)
	time.Sleep(time.Minute)
	b.recoverAsUser(guest)
}

func (b *recoveryFixture) recoverAsUser(m *Machine) {
	b.saved.save(b.server, 100, 100)
	b.CutPower(b.desktop)
	b.saved.save(b.server, 100)
	time.Sleep(10 * time.Second)

	b.CutPower(b.server)
	b.recoverOn(m)
	b.desktop.Start()
	b.requireRejoinDoubted(b.desktop, "admin")
}

func (b *recoveryFixture) givenUpByName() {
	b.recoverWhileDesktopIsOff()
	time.Sleep(30 * time.Second)
	if next := fault.NextStep(b.removeServer(b.desktop.Name)); !strings.Contains(next, "--force-lost") {
		b.Failf("the advice is %q", next)
	}

	b.laptop.Stop()
	b.laptop.Start()
	b.desktop.Start()
	b.requireRejoinBlocked(b.desktop, "it was given up")
}

func (b *recoveryFixture) serverIsBack() {
	b.recoverWhileDesktopIsOff()
	b.server.Start()
	b.requireRejoinBlocked(b.server, "it was given up")

	b.desktop.Start()
	b.requireRejoinDoubted(b.desktop, "still runs")
	b.rejoin(b.server, "", true)
	b.awaitFiles()
}

// undoneByHand follows cluster/recovery/DESIGN.md.
func (b *recoveryFixture) undoneByHand() {
	b.recoverWhileDesktopIsOff()
	b.desktop.Start()
	b.awaitFiles()

	b.desktop.Stop()
	disks := b.desktop.Backup()
	data := filepath.Join(disks.dir, "data")
	for _, part := range []string{"log", "state", "checkpoint", "journal"} {
		b.Must(os.RemoveAll(filepath.Join(data, part)))
		err := os.Rename(filepath.Join(recovery.AsideDirs(data)[0], part), filepath.Join(data, part))
		if !os.IsNotExist(err) {
			b.Must(err)
		}
	}
	b.Must(os.Remove(filepath.Join(data, "identity", "epoch.json")))

	b.desktop.Restore(disks)
	b.desktop.RemoveAside()
	b.desktop.Start()
	b.requireRejoinDoubted(b.desktop, "undone")
}

func (b *recoveryFixture) undoneByARejoin() {
	b.saved.save(b.laptop, 100)
	b.server.Move(1)
	b.recoverOn(b.laptop)
	b.awaitFiles()

	b.server.Move(0)
	b.requireRejoinBlocked(b.server, "it was given up")
	if r := b.rejoin(b.desktop, "0", true); !slices.Equal(r.Followers, []string{b.laptop.Name}) {
		b.Failf("it waits for %q", r.Followers)
	}

	b.requireRejoinDoubted(b.desktop, "undone")
	if s, err := b.desktop.Status(); err != nil || !strings.Contains(s.Self.Reason, "--epoch 0") {
		b.Failf("its status says %q, %v", s.Self.Reason, err)
	}

	b.rejoin(b.laptop, "", true)
	b.Await("the old drive works", func() error { return checkFilesReadable(b.desktop, b.saved.list()) })
}
