//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

var farHardware = Hardware{
	Capacity:  1 << 30,
	Zone:      "parents",
	CopyLater: 512 * kiB,
	Link:      memnet.Link{Rate: 10 * mbit, Delay: 40 * time.Millisecond},
}

// homeFixture is a home of equal servers, and the files that a test has saved.
type homeFixture struct {
	*scenario
	first *Machine // the first server
	saved map[string][]byte
}

func runWithServers(t *testing.T, servers int, test func(*homeFixture)) {
	rng := newRandomSource(testenv.Seed(t))
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		fx := &homeFixture{&scenario{Home: h, rng: rng, members: []*Machine{a}}, a, map[string][]byte{}}
		for len(fx.members) < servers {
			fx.join(serverHardware)
		}
		fx.awaitHealth()
		test(fx)
	})
}

func (h *homeFixture) join(hw Hardware) *Machine {
	m := h.Add(hw, h.first)
	h.members = append(h.members, m)
	return m
}

func (h *homeFixture) save(m *Machine, path string, size int) {
	h.saved[path] = h.rng.bytes(size)
	h.Must(m.Use(func(d Mount) error { return d.SaveFile(path, h.saved[path]) }))
}

// overwriteScattered overwrites some parts of a file, which leaves pieces of its extent.
func (h *homeFixture) overwriteScattered(path string, parts int) {
	h.Must(h.first.Use(func(d Mount) error {
		return d.Edit(path, func(f File) (err error) {
			for i := range parts {
				off := (2*i + 1) * 4 * kiB
				data := h.rng.bytes(4 * kiB)
				copy(h.saved[path][off:], data)
				err = cmp.Or(err, f.WriteAt(data, off), f.Sync())
			}
			return err
		})
	}))
}

func (h *homeFixture) checkSaved(m *Machine) {
	h.Must(m.Use(func(d Mount) error {
		for path, want := range h.saved {
			if got, err := d.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				return fmt.Errorf("%s reads other bytes in %s: %v", m, path, err)
			}
		}
		return nil
	}))
}

func (h *homeFixture) waitUntil(what string, condition func() bool) {
	h.t.Helper()
	h.Await(what, func() error { return errUnless(condition()) })
}

// replicaCount returns the number of replicas of the first extent of a file.
func (h *homeFixture) replicaCount(path string) int { return len(extentsOf(h.first, path)[0].Replicas) }

func errUnless(ok bool) error {
	if !ok {
		return errors.New("not yet")
	}
	return nil
}

// peerStatus returns the line about a member in the status of m.
func peerStatus(m, about *Machine) admin.PeerStatus {
	s, err := m.Status()
	m.home.Must(err)
	return s.Peers[slices.IndexFunc(s.Peers, func(p admin.PeerStatus) bool { return p.Name == about.Name })]
}

// linkTraffic returns the bytes that a machine has "sent" or "received".
func linkTraffic(m *Machine, direction string) int64 {
	return mustCtl(m, func(_ context.Context, n *node.Node) (sum int64, _ error) {
		for _, metric := range n.Metrics() {
			if metric.Name == "dfs_link_"+direction+"_bytes_total" {
				sum += int64(metric.Value)
			}
		}
		return sum, nil
	})
}

// The clock is fake, so a call that takes less than a round trip to the far peer has not waited for it.
func TestFarPeerDoesNotDelaySaves(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	for _, servers := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) { runWithServers(t, servers, checkFarPeerDelaysNoSave) })
	}
}

func checkFarPeerDelaysNoSave(h *homeFixture) {
	h.save(h.first, "/film", 16*miB)
	laptop := h.join(Hardware{Link: serverHardware.Link})
	start := time.Now()
	far := h.join(farHardware)
	h.waitUntil("the far mount rests", func() bool { s, _ := far.Status(); return s.Self.Resting })
	time.Sleep(time.Second)

	checkSavesAreFast := func(m *Machine, copies int) {
		for _, size := range []int{100, 8 * kiB, 64 * kiB} {
			path := h.newName("/note")
			start := time.Now()
			h.save(m, path, size)
			if took := time.Since(start); took >= 2*farHardware.Link.Delay {
				h.Failf("%s took %v to save %d bytes", m, took, size)
			}
			if size > kiB && h.replicaCount(path) != copies {
				h.Failf("%s is synced with %d copies", path, h.replicaCount(path))
			}
		}
	}

	for _, m := range h.membersExcept(far) {
		checkSavesAreFast(m, h.promisedCopies())
	}
	if p := peerStatus(laptop, far); p.Voter || p.Far.BehindBytes == 0 || isDurable(laptop, "/film") {
		h.Failf("the far peer votes, or seems to have the film: %+v", p)
	}

	for peerStatus(h.first, far).Far.BehindBytes > 0 {
		before := linkTraffic(far, "received")
		time.Sleep(time.Second)
		// The line carries 2.4 times the rate.
		if n := linkTraffic(far, "received") - before; n > farHardware.CopyLater*3/2 {
			h.Failf("the far peer has received %d bytes in a second", n)
		}
		h.Must(cmp.Or(h.first.Healthy(), errUnless(time.Since(start) < 2*time.Minute)))
	}
	if n := linkTraffic(far, "received"); n < 16*miB || n > 18*miB {
		h.Failf("the far peer has received %d bytes in all", n)
	}

	before := linkTraffic(far, "sent")
	h.checkSaved(laptop)
	if linkTraffic(far, "sent")-before >= 64*kiB {
		h.Failf("the laptop has read from the far peer")
	}

	if len(h.servers()) == 2 {
		h.members[1].Stop()
		time.Sleep(10 * time.Second)
		checkSavesAreFast(h.first, 1)
	}
}

// Defragmenting, packing and repair replace extents by new ones. No byte may leave the far peer meanwhile.
func TestFarCopySurvivesDefragmentPackAndRepair(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 3, func(h *homeFixture) {
		for _, m := range h.members { // idle minutes are costly
			m.Configure = func(cfg *node.Config) {
				cfg.Calm = 30 * time.Second
				cfg.StripeAfter = 30 * time.Second
			}
		}
		restartAllOvernight(h.scenario)
		h.awaitHealth()

		const smallFiles = 64
		for i := range smallFiles {
			h.save(h.first, fmt.Sprint("/small", i), kiB)
		}
		for i := range 4 {
			path := fmt.Sprint("/edited", i)
			h.save(h.members[i%3], path, 300*kiB)
			h.overwriteScattered(path, 1)
		}

		far := h.join(farHardware)
		h.save(h.first, "/tiny", 100)
		h.save(far, "/visit", 100*kiB)
		if n := h.replicaCount("/visit"); n != 3 {
			h.Failf("the far peer has written %d copies", n)
		}

		h.save(h.first, "/database", miB)
		h.awaitHealth()
		h.Must(h.first.Use(func(d Mount) error { return d.CopyFile("/visit", "/clone") }))
		h.saved["/clone"] = h.saved["/visit"]
		h.overwriteScattered("/database", 60)
		h.awaitHealth()

		requireFarCopyUntil := func(what string, condition func() bool) {
			for start := time.Now(); !condition(); time.Sleep(time.Second / 2) {
				if n := peerStatus(h.first, far).Far.BehindBytes; n > 0 || time.Since(start) > 3*time.Minute {
					h.Failf("%d bytes have left the far peer before %s", n, what)
				}
			}
		}

		if len(extentsOf(h.first, "/database")) == 1 {
			h.Failf("the database was defragmented too early for this test")
		}
		requireFarCopyUntil("defragmenting", func() bool { return len(extentsOf(h.first, "/database")) == 1 })
		requireFarCopyUntil("packing", func() bool {
			ids := map[string]bool{}
			for i := range smallFiles {
				ids[extentsOf(h.first, fmt.Sprint("/small", i))[0].ID] = true
			}
			return len(ids) < smallFiles
		})

		dead := h.members[2]
		dead.Crash()
		h.members = h.membersExcept(dead)
		h.removePeer(admin.RemoveAsk{Peer: dead.Name})
		requireFarCopyUntil("the repair", func() bool { return h.first.Healthy() == nil && isDurable(h.first, "/") })

		h.loseHomeSite()
		h.checkSaved(far)
	})
}

func TestLaggingFarPeerIsReportedInStatus(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 2, func(h *homeFixture) {
		far := h.join(farHardware)
		far.Stop()
		h.save(h.first, "/tiny", 100)
		h.save(h.first, "/film", 12*miB)
		h.waitUntil("the wait is recorded", func() bool { return peerStatus(h.members[1], far).Far.BehindSince != nil })

		if isDurable(h.first, "/tiny") {
			h.Failf("a file that the far peer does not know is called durable")
		}

		h.members[1].Stop()
		h.first.Stop()
		time.Sleep(25 * time.Hour)
		h.startAll()
		h.waitUntil("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(h.members[1].Healthy()), "more than a day")
		})
		h.awaitHealth()

		h.save(h.first, "/too late", 100*kiB)
		delete(h.saved, "/too late")
		time.Sleep(time.Second)

		h.first.Crash()
		h.members[1].Crash()
		h.members = []*Machine{far}
		h.recoverFrom(h.members)

		h.save(far, "/afterwards", 100*kiB)
		h.checkSaved(far)
		if s, _ := far.Status(); s.Repair.UnreadableBytes != 100*kiB {
			h.Failf("the status does not tell of the lost file: %+v", s.Repair)
		}
	})
}

func TestVoteAndCopiesFollowLeaderSwitchingToFarAndBack(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 3, func(h *homeFixture) {
		far := h.first
		h.first = h.members[1]

		setLayout := func(text string) {
			mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
				if _, err := n.SetLayout(ctx, "/scratch", text); err != nil {
					return admin.Conversion{}, err
				}
				return n.ConvertLayout(ctx, "/scratch")
			})
		}

		restart := func(rate int64) {
			far.Zone = farHardware.Zone
			far.CopyLater = rate
			for _, m := range h.members {
				m.Configure = func(cfg *node.Config) { cfg.SurplusAfter = time.Second }
			}
			restartAllOvernight(h.scenario)
			h.awaitHealth()
		}
		h.Must(h.first.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/scratch"), d.SyncDir("/")) }))
		setLayout("copies=1,policy=local-first")
		h.save(far, "/scratch/file", 100*kiB)
		h.save(far, "/letter", 200*kiB)

		restart(miB)
		h.waitUntil("the single copy has moved", func() bool { return h.replicaCount("/scratch/file") == 1 })
		p := peerStatus(h.first, far)
		if p.Voter || p.Far.ExcludedBytes != 100*kiB || h.replicaCount("/letter") != 3 ||
			extentsOf(h.first, "/scratch/file")[0].Replicas[0].Peer == p.ID {
			h.Failf("%+v with %+v, and %d copies", p, p.Far, h.replicaCount("/letter"))
		}

		setLayout("copies=2")
		h.waitUntil("the new layout is met", func() bool { return h.replicaCount("/scratch/file") == 3 })

		restart(0)
		h.waitUntil("the third copy is gone", func() bool { return h.replicaCount("/letter") == 2 })
		if p := peerStatus(h.first, far); !p.Voter || p.Far != nil {
			h.Failf("it is still far: %+v", p)
		}
		h.checkSaved(h.first)
	})
}

// With one server, the far peer has the second copy. So a drained server must keep its own until that is made.
func TestDrainWaitsForFarCopy(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(h *homeFixture) {
		far := h.join(farHardware)
		far.Stop()
		h.save(h.first, "/letter", 100*kiB)

		drained := h.members[1]
		drained.Stop()
		drained.Capacity = 0
		drained.Start()
		time.Sleep(time.Minute)

		if h.replicaCount("/letter") != 2 {
			h.Failf("only one copy is left")
		}

		far.Start()
		h.awaitHealth()
		h.waitUntil("the drained copy is gone", func() bool { return h.replicaCount("/letter") == 2 })
		h.loseHomeSite()
		h.checkSaved(far)
	})
}

func TestSlowFarPeerDoesNotDelayOtherFarPeer(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		fastPeer := h.join(farHardware)
		for i := range 16 {
			h.save(h.first, fmt.Sprint("/photo", i), 400*kiB)
		}
		h.awaitHealth()

		slowHardware := farHardware
		slowHardware.Zone = "office"
		slowHardware.CopyLater = 64 * kiB
		slowPeer := h.join(slowHardware)
		h.save(h.first, "/letter", 100*kiB)

		h.waitUntil("the first has the letter", func() bool {
			return peerStatus(h.first, fastPeer).Far.BehindBytes == 0
		})
		if peerStatus(h.first, slowPeer).Far.BehindBytes < miB {
			h.Failf("the letter has waited for the photos of the second peer")
		}
	})
}

// The third server has no room, so the second one has a copy that nobody at home can replace.
func TestFarCopyDoesNotPermitServerToLeave(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(h *homeFixture) {
		h.save(h.first, "/film", 2*miB)
		h.join(Hardware{Capacity: miB, Link: serverHardware.Link})
		h.join(farHardware)
		h.waitUntil("the far peer has the film", func() bool { return h.replicaCount("/film") == 3 })

		leaver := h.members[1]
		hasLeft := mustCtl(leaver, func(ctx context.Context, n *node.Node) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			return n.Leave(ctx) == nil, nil
		})
		if hasLeft {
			h.Failf("%s has left, and one copy stays at home", leaver)
		}
	})
}

// Pieces of extents are repaired by writing them anew, for which the far peer has no room.
func TestFullFarPeerDoesNotBlockRepair(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/edited", 2*miB)
		h.awaitHealth()
		h.overwriteScattered("/edited", 1)
		h.awaitHealth()

		far.Stop()
		far.Capacity = miB
		far.Start()
		dead := h.members[1]
		third := h.join(serverHardware)
		h.waitUntil("the new server votes", func() bool { return peerStatus(h.first, third).Voter })

		dead.Crash()
		h.members = h.membersExcept(dead)
		h.removePeer(admin.RemoveAsk{Peer: dead.Name})
		h.waitUntil("the new server has the file", func() bool {
			return peerStatus(h.first, third).StoredBytes >= 2*miB
		})
		h.checkSaved(third)

		h.waitUntil("the status claims no whole state", func() bool {
			return strings.Contains(peerStatus(h.first, far).Far.NoState, "gaps")
		})
		h.save(h.first, "/film", 2*miB)
		h.waitUntil("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(h.first.Healthy()), "is full and gets no more copies")
		})
	})
}
