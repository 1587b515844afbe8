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

func runWithServers(t *testing.T, servers int, play func(*homeFixture)) {
	rng := newRandomSource(testenv.Seed(t))
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		c := &homeFixture{&scenario{Home: h, rng: rng, members: []*Machine{a}}, a, map[string][]byte{}}
		for len(c.members) < servers {
			c.join(serverHardware)
		}
		c.awaitHealth()
		play(c)
	})
}

func (c *homeFixture) join(w Hardware) *Machine {
	m := c.Add(w, c.first)
	c.members = append(c.members, m)
	return m
}

func (c *homeFixture) save(m *Machine, path string, size int) {
	c.saved[path] = c.rng.bytes(size)
	c.Must(m.Use(func(d Mount) error { return d.SaveFile(path, c.saved[path]) }))
}

// overwriteScattered overwrites some parts of a file, which leaves pieces of its extent.
func (c *homeFixture) overwriteScattered(path string, parts int) {
	c.Must(c.first.Use(func(d Mount) error {
		return d.Edit(path, func(f File) (err error) {
			for i := range parts {
				off := (2*i + 1) * 4 * kiB
				data := c.rng.bytes(4 * kiB)
				copy(c.saved[path][off:], data)
				err = cmp.Or(err, f.WriteAt(data, off), f.Sync())
			}
			return err
		})
	}))
}

func (c *homeFixture) checkSaved(m *Machine) {
	c.Must(m.Use(func(d Mount) error {
		for path, want := range c.saved {
			if got, err := d.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				return fmt.Errorf("%s reads other bytes in %s: %v", m, path, err)
			}
		}
		return nil
	}))
}

func (c *homeFixture) waitUntil(what string, is func() bool) {
	c.t.Helper()
	c.Await(what, func() error { return errUnless(is()) })
}

// replicaCount returns the number of replicas of the first extent of a file.
func (c *homeFixture) replicaCount(path string) int { return len(extentsOf(c.first, path)[0].Replicas) }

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

func checkFarPeerDelaysNoSave(c *homeFixture) {
	c.save(c.first, "/film", 16*miB)
	laptop := c.join(Hardware{Link: serverHardware.Link})
	began := time.Now()
	far := c.join(farHardware)
	c.waitUntil("the far mount rests", func() bool { s, _ := far.Status(); return s.Self.Resting })
	time.Sleep(time.Second)

	work := func(m *Machine, copies int) {
		for _, size := range []int{100, 8 * kiB, 64 * kiB} {
			path := c.newName("/note")
			began := time.Now()
			c.save(m, path, size)
			if took := time.Since(began); took >= 2*farHardware.Link.Delay {
				c.Failf("%s took %v to save %d bytes", m, took, size)
			}
			if size > kiB && c.replicaCount(path) != copies {
				c.Failf("%s is synced with %d copies", path, c.replicaCount(path))
			}
		}
	}

	for _, m := range c.membersExcept(far) {
		work(m, c.promisedCopies())
	}
	if p := peerStatus(laptop, far); p.Voter || p.Far.BehindBytes == 0 || isDurable(laptop, "/film") {
		c.Failf("the far peer votes, or seems to have the film: %+v", p)
	}

	for peerStatus(c.first, far).Far.BehindBytes > 0 {
		before := linkTraffic(far, "received")
		time.Sleep(time.Second)
		// The line carries 2.4 times the rate.
		if n := linkTraffic(far, "received") - before; n > farHardware.CopyLater*3/2 {
			c.Failf("the far peer has received %d bytes in a second", n)
		}
		c.Must(cmp.Or(c.first.Healthy(), errUnless(time.Since(began) < 2*time.Minute)))
	}
	if n := linkTraffic(far, "received"); n < 16*miB || n > 18*miB {
		c.Failf("the far peer has received %d bytes in all", n)
	}

	before := linkTraffic(far, "sent")
	c.checkSaved(laptop)
	if linkTraffic(far, "sent")-before >= 64*kiB {
		c.Failf("the laptop has read from the far peer")
	}

	if len(c.servers()) == 2 {
		c.members[1].Stop()
		time.Sleep(10 * time.Second)
		work(c.first, 1)
	}
}

// Defragmenting, packing and repair replace extents by new ones. No byte may leave the far peer meanwhile.
func TestFarCopySurvivesDefragmentPackAndRepair(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 3, func(c *homeFixture) {
		for _, m := range c.members { // idle minutes are costly
			m.Configure = func(c *node.Config) {
				c.Calm = 30 * time.Second
				c.StripeAfter = 30 * time.Second
			}
		}
		restartAllOvernight(c.scenario)
		c.awaitHealth()

		const smallFiles = 64
		for i := range smallFiles {
			c.save(c.first, fmt.Sprint("/small", i), kiB)
		}
		for i := range 4 {
			path := fmt.Sprint("/edited", i)
			c.save(c.members[i%3], path, 300*kiB)
			c.overwriteScattered(path, 1)
		}

		far := c.join(farHardware)
		c.save(c.first, "/tiny", 100)
		c.save(far, "/visit", 100*kiB)
		if n := c.replicaCount("/visit"); n != 3 {
			c.Failf("the far peer has written %d copies", n)
		}

		c.save(c.first, "/database", miB)
		c.awaitHealth()
		c.Must(c.first.Use(func(d Mount) error { return d.CopyFile("/visit", "/clone") }))
		c.saved["/clone"] = c.saved["/visit"]
		c.overwriteScattered("/database", 60)
		c.awaitHealth()

		staysUntil := func(what string, is func() bool) {
			for began := time.Now(); !is(); time.Sleep(time.Second / 2) {
				if n := peerStatus(c.first, far).Far.BehindBytes; n > 0 || time.Since(began) > 3*time.Minute {
					c.Failf("%d bytes have left the far peer before %s", n, what)
				}
			}
		}

		if len(extentsOf(c.first, "/database")) == 1 {
			c.Failf("the database was defragmented too early for this test")
		}
		staysUntil("defragmenting", func() bool { return len(extentsOf(c.first, "/database")) == 1 })
		staysUntil("packing", func() bool {
			ids := map[string]bool{}
			for i := range smallFiles {
				ids[extentsOf(c.first, fmt.Sprint("/small", i))[0].ID] = true
			}
			return len(ids) < smallFiles
		})

		dead := c.members[2]
		dead.Crash()
		c.members = c.membersExcept(dead)
		c.removePeer(admin.RemoveAsk{Peer: dead.Name})
		staysUntil("the repair", func() bool { return c.first.Healthy() == nil && isDurable(c.first, "/") })

		c.loseHomeSite()
		c.checkSaved(far)
	})
}

func TestLaggingFarPeerIsReportedInStatus(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 2, func(c *homeFixture) {
		far := c.join(farHardware)
		far.Stop()
		c.save(c.first, "/tiny", 100)
		c.save(c.first, "/film", 12*miB)
		c.waitUntil("the wait is recorded", func() bool { return peerStatus(c.members[1], far).Far.BehindSince != nil })

		if isDurable(c.first, "/tiny") {
			c.Failf("a file that the far peer does not know is called durable")
		}

		c.members[1].Stop()
		c.first.Stop()
		time.Sleep(25 * time.Hour)
		c.startAll()
		c.waitUntil("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(c.members[1].Healthy()), "more than a day")
		})
		c.awaitHealth()

		c.save(c.first, "/too late", 100*kiB)
		delete(c.saved, "/too late")
		time.Sleep(time.Second)

		c.first.Crash()
		c.members[1].Crash()
		c.members = []*Machine{far}
		c.recoverFrom(c.members)

		c.save(far, "/afterwards", 100*kiB)
		c.checkSaved(far)
		if s, _ := far.Status(); s.Repair.UnreadableBytes != 100*kiB {
			c.Failf("the status does not tell of the lost file: %+v", s.Repair)
		}
	})
}

func TestVoteAndCopiesFollowLeaderSwitchingToFarAndBack(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 3, func(c *homeFixture) {
		far := c.first
		c.first = c.members[1]

		setLayout := func(text string) {
			mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
				if _, err := n.SetLayout(ctx, "/scratch", text); err != nil {
					return admin.Conversion{}, err
				}
				return n.ConvertLayout(ctx, "/scratch")
			})
		}

		restart := func(rate int64) {
			far.Zone = farHardware.Zone
			far.CopyLater = rate
			for _, m := range c.members {
				m.Configure = func(c *node.Config) { c.SurplusAfter = time.Second }
			}
			restartAllOvernight(c.scenario)
			c.awaitHealth()
		}
		c.Must(c.first.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/scratch"), d.SyncDir("/")) }))
		setLayout("copies=1,policy=local-first")
		c.save(far, "/scratch/file", 100*kiB)
		c.save(far, "/letter", 200*kiB)

		restart(miB)
		c.waitUntil("the single copy has moved", func() bool { return c.replicaCount("/scratch/file") == 1 })
		p := peerStatus(c.first, far)
		if p.Voter || p.Far.ExcludedBytes != 100*kiB || c.replicaCount("/letter") != 3 ||
			extentsOf(c.first, "/scratch/file")[0].Replicas[0].Peer == p.ID {
			c.Failf("%+v with %+v, and %d copies", p, p.Far, c.replicaCount("/letter"))
		}

		setLayout("copies=2")
		c.waitUntil("the new layout is met", func() bool { return c.replicaCount("/scratch/file") == 3 })

		restart(0)
		c.waitUntil("the third copy is gone", func() bool { return c.replicaCount("/letter") == 2 })
		if p := peerStatus(c.first, far); !p.Voter || p.Far != nil {
			c.Failf("it is still far: %+v", p)
		}
		c.checkSaved(c.first)
	})
}

// With one server, the far peer has the second copy. So a drained server must keep its own until that is made.
func TestDrainWaitsForFarCopy(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(c *homeFixture) {
		far := c.join(farHardware)
		far.Stop()
		c.save(c.first, "/letter", 100*kiB)

		b := c.members[1]
		b.Stop()
		b.Capacity = 0
		b.Start()
		time.Sleep(time.Minute)

		if c.replicaCount("/letter") != 2 {
			c.Failf("only one copy is left")
		}

		far.Start()
		c.awaitHealth()
		c.waitUntil("the drained copy is gone", func() bool { return c.replicaCount("/letter") == 2 })
		c.loseHomeSite()
		c.checkSaved(far)
	})
}

func TestSlowFarPeerDoesNotDelayOtherFarPeer(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		first := c.join(farHardware)
		for i := range 16 {
			c.save(c.first, fmt.Sprint("/photo", i), 400*kiB)
		}
		c.awaitHealth()

		slow := farHardware
		slow.Zone = "office"
		slow.CopyLater = 64 * kiB
		second := c.join(slow)
		c.save(c.first, "/letter", 100*kiB)

		c.waitUntil("the first has the letter", func() bool { return peerStatus(c.first, first).Far.BehindBytes == 0 })
		if peerStatus(c.first, second).Far.BehindBytes < miB {
			c.Failf("the letter has waited for the photos of the second peer")
		}
	})
}

// The third server has no room, so the second one has a copy that nobody at home can replace.
func TestFarCopyDoesNotPermitServerToLeave(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(c *homeFixture) {
		c.save(c.first, "/film", 2*miB)
		c.join(Hardware{Capacity: miB, Link: serverHardware.Link})
		c.join(farHardware)
		c.waitUntil("the far peer has the film", func() bool { return c.replicaCount("/film") == 3 })

		b := c.members[1]
		left := mustCtl(b, func(ctx context.Context, n *node.Node) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			return n.Leave(ctx) == nil, nil
		})
		if left {
			c.Failf("%s has left, and one copy stays at home", b)
		}
	})
}

// Pieces of extents are repaired by writing them anew, for which the far peer has no room.
func TestFullFarPeerDoesNotBlockRepair(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 2, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/edited", 2*miB)
		c.awaitHealth()
		c.overwriteScattered("/edited", 1)
		c.awaitHealth()

		far.Stop()
		far.Capacity = miB
		far.Start()
		dead := c.members[1]
		third := c.join(serverHardware)
		c.waitUntil("the new server votes", func() bool { return peerStatus(c.first, third).Voter })

		dead.Crash()
		c.members = c.membersExcept(dead)
		c.removePeer(admin.RemoveAsk{Peer: dead.Name})
		c.waitUntil("the new server has the file", func() bool {
			return peerStatus(c.first, third).StoredBytes >= 2*miB
		})
		c.checkSaved(third)

		c.waitUntil("the status claims no whole state", func() bool {
			return strings.Contains(peerStatus(c.first, far).Far.NoState, "gaps")
		})
		c.save(c.first, "/film", 2*miB)
		c.waitUntil("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(c.first.Healthy()), "is full and gets no more copies")
		})
	})
}
