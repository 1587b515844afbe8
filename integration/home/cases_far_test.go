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

var farAway = Hardware{Capacity: 1 << 30, Zone: "parents", CopyLater: 512 * kiB,
	Link: memnet.Link{Rate: 10 * mbit, Delay: 40 * time.Millisecond}}

// farCase is a home of equal servers, and the files that a test has saved.
type farCase struct {
	*story
	a     *Machine // the first server
	saved map[string][]byte
}

func runFarCase(t *testing.T, servers int, play func(*farCase)) {
	dice := newDice(testenv.Seed(t))
	Run(t, func(h *Home) {
		a := h.Add(server, nil)
		c := &farCase{&story{Home: h, dice: dice, members: []*Machine{a}}, a, map[string][]byte{}}
		for len(c.members) < servers {
			c.join(server)
		}
		c.awaitHealth()
		play(c)
	})
}

func (c *farCase) join(w Hardware) *Machine {
	m := c.Add(w, c.a)
	c.members = append(c.members, m)
	return m
}

func (c *farCase) save(m *Machine, path string, size int) {
	c.saved[path] = c.dice.bytes(size)
	c.Must(m.Use(func(d Mount) error { return d.SaveFile(path, c.saved[path]) }))
}

// scatter overwrites some parts of a file, which leaves pieces of its extent.
func (c *farCase) scatter(path string, parts int) {
	c.Must(c.a.Use(func(d Mount) error {
		return d.Edit(path, func(f File) (err error) {
			for i := range parts {
				off := (2*i + 1) * 4 * kiB
				data := c.dice.bytes(4 * kiB)
				copy(c.saved[path][off:], data)
				err = cmp.Or(err, f.WriteAt(data, off), f.Sync())
			}
			return err
		})
	}))
}

func (c *farCase) checkSaved(m *Machine) {
	c.Must(m.Use(func(d Mount) error {
		for path, want := range c.saved {
			if got, err := d.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				return fmt.Errorf("%s reads other bytes in %s: %v", m, path, err)
			}
		}
		return nil
	}))
}

func (c *farCase) until(what string, is func() bool) {
	c.t.Helper()
	c.Await(what, func() error { return unless(is()) })
}

// holders returns the number of replicas of the first extent of a file.
func (c *farCase) holders(path string) int { return len(extentsOf(c.a, path)[0].Replicas) }

func unless(ok bool) error {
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

// traffic returns the bytes that a machine has "sent" or "received".
func traffic(m *Machine, direction string) int64 {
	return ask(m, func(_ context.Context, n *node.Node) (sum int64, _ error) {
		for _, metric := range n.Metrics() {
			if metric.Name == "dfs_link_"+direction+"_bytes_total" {
				sum += int64(metric.Value)
			}
		}
		return sum, nil
	})
}

// The clock is fake, so a call that takes less than a round trip to the far peer has not waited for it.
func TestFarPeerDelaysNobody(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	for _, servers := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) { runFarCase(t, servers, farPeerDelaysNobody) })
	}
}

func farPeerDelaysNobody(c *farCase) {
	c.save(c.a, "/film", 16*miB)
	laptop := c.join(Hardware{Link: server.Link})
	began := time.Now()
	far := c.join(farAway)
	c.until("the far mount rests", func() bool { s, _ := far.Status(); return s.Self.Resting })
	time.Sleep(time.Second)

	work := func(m *Machine, copies int) {
		for _, size := range []int{100, 8 * kiB, 64 * kiB} {
			path := c.newName("/note")
			began := time.Now()
			c.save(m, path, size)
			if took := time.Since(began); took >= 2*farAway.Link.Delay {
				c.Failf("%s took %v to save %d bytes", m, took, size)
			}
			if size > kiB && c.holders(path) != copies {
				c.Failf("%s is synced with %d copies", path, c.holders(path))
			}
		}
	}

	for _, m := range c.allBut(far) {
		work(m, c.copies())
	}
	if p := peerStatus(laptop, far); p.Voter || p.Far.BehindBytes == 0 || durable(laptop, "/film") {
		c.Failf("the far peer votes, or seems to have the film: %+v", p)
	}

	for peerStatus(c.a, far).Far.BehindBytes > 0 {
		before := traffic(far, "received")
		time.Sleep(time.Second)
		if n := traffic(far, "received") - before; n > farAway.CopyLater*3/2 { // the line carries 2.4 times the rate
			c.Failf("the far peer has received %d bytes in a second", n)
		}
		c.Must(cmp.Or(c.a.Healthy(), unless(time.Since(began) < 2*time.Minute)))
	}
	if n := traffic(far, "received"); n < 16*miB || n > 18*miB {
		c.Failf("the far peer has received %d bytes in all", n)
	}

	before := traffic(far, "sent")
	c.checkSaved(laptop)
	if traffic(far, "sent")-before >= 64*kiB {
		c.Failf("the laptop has read from the far peer")
	}

	if len(c.servers()) == 2 {
		c.members[1].Stop()
		time.Sleep(10 * time.Second)
		work(c.a, 1)
	}
}

// Defragmenting, packing and repair replace extents by new ones. No byte may leave the far peer meanwhile.
func TestDurableStaysOnFarPeer(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runFarCase(t, 3, func(c *farCase) {
		for _, m := range c.members { // idle minutes are costly
			m.Configure = func(c *node.Config) {
				c.Calm = 30 * time.Second
				c.StripeAfter = 30 * time.Second
			}
		}
		night(c.story)
		c.awaitHealth()

		const smallFiles = 64
		for i := range smallFiles {
			c.save(c.a, fmt.Sprint("/small", i), kiB)
		}
		for i := range 4 {
			path := fmt.Sprint("/edited", i)
			c.save(c.members[i%3], path, 300*kiB)
			c.scatter(path, 1)
		}

		far := c.join(farAway)
		c.save(c.a, "/tiny", 100)
		c.save(far, "/visit", 100*kiB)
		if n := c.holders("/visit"); n != 3 {
			c.Failf("the far peer has written %d copies", n)
		}

		c.save(c.a, "/database", miB)
		c.awaitHealth()
		c.Must(c.a.Use(func(d Mount) error { return d.CopyFile("/visit", "/clone") }))
		c.saved["/clone"] = c.saved["/visit"]
		c.scatter("/database", 60)
		c.awaitHealth()

		staysUntil := func(what string, is func() bool) {
			for began := time.Now(); !is(); time.Sleep(time.Second / 2) {
				if n := peerStatus(c.a, far).Far.BehindBytes; n > 0 || time.Since(began) > 3*time.Minute {
					c.Failf("%d bytes have left the far peer before %s", n, what)
				}
			}
		}

		if len(extentsOf(c.a, "/database")) == 1 {
			c.Failf("the database was defragmented too early for this test")
		}
		staysUntil("defragmenting", func() bool { return len(extentsOf(c.a, "/database")) == 1 })
		staysUntil("packing", func() bool {
			ids := map[string]bool{}
			for i := range smallFiles {
				ids[extentsOf(c.a, fmt.Sprint("/small", i))[0].ID] = true
			}
			return len(ids) < smallFiles
		})

		dead := c.members[2]
		dead.Crash()
		c.members = c.allBut(dead)
		c.removePeer(admin.RemoveAsk{Peer: dead.Name})
		staysUntil("the repair", func() bool { return c.a.Healthy() == nil && durable(c.a, "/") })

		c.burn()
		c.checkSaved(far)
	})
}

func TestFarPeerFallsBehind(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runFarCase(t, 2, func(c *farCase) {
		far := c.join(farAway)
		far.Stop()
		c.save(c.a, "/tiny", 100)
		c.save(c.a, "/film", 12*miB)
		c.until("the wait is recorded", func() bool { return peerStatus(c.members[1], far).Far.BehindSince != nil })

		if durable(c.a, "/tiny") {
			c.Failf("a file that the far peer does not know is called durable")
		}

		c.members[1].Stop()
		c.a.Stop()
		time.Sleep(25 * time.Hour)
		c.startAll()
		c.until("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(c.members[1].Healthy()), "more than a day")
		})
		c.awaitHealth()

		c.save(c.a, "/too late", 100*kiB)
		delete(c.saved, "/too late")
		time.Sleep(time.Second)

		c.a.Crash()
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

func TestLeaderBecomesFarAndNearAgain(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runFarCase(t, 3, func(c *farCase) {
		far := c.a
		c.a = c.members[1]

		setLayout := func(text string) {
			ask(c.a, func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
				if _, err := n.SetLayout(ctx, "/scratch", text); err != nil {
					return admin.Conversion{}, err
				}
				return n.ConvertLayout(ctx, "/scratch")
			})
		}

		restart := func(rate int64) {
			far.Zone = farAway.Zone
			far.CopyLater = rate
			for _, m := range c.members {
				m.Configure = func(c *node.Config) { c.SurplusAfter = time.Second }
			}
			night(c.story)
			c.awaitHealth()
		}
		c.Must(c.a.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/scratch"), d.SyncDir("/")) }))
		setLayout("copies=1,policy=local-first")
		c.save(far, "/scratch/file", 100*kiB)
		c.save(far, "/letter", 200*kiB)

		restart(miB)
		c.until("the single copy has moved", func() bool { return c.holders("/scratch/file") == 1 })
		p := peerStatus(c.a, far)
		if p.Voter || p.Far.ExcludedBytes != 100*kiB || c.holders("/letter") != 3 ||
			extentsOf(c.a, "/scratch/file")[0].Replicas[0].Peer == p.ID {
			c.Failf("%+v with %+v, and %d copies", p, p.Far, c.holders("/letter"))
		}

		setLayout("copies=2")
		c.until("the new layout is met", func() bool { return c.holders("/scratch/file") == 3 })

		restart(0)
		c.until("the third copy is gone", func() bool { return c.holders("/letter") == 2 })
		if p := peerStatus(c.a, far); !p.Voter || p.Far != nil {
			c.Failf("it is still far: %+v", p)
		}
		c.checkSaved(c.a)
	})
}

// With one server, the far peer has the second copy. So a drained server must keep its own until that is made.
func TestDrainWaitsForFarCopy(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runFarCase(t, 2, func(c *farCase) {
		far := c.join(farAway)
		far.Stop()
		c.save(c.a, "/letter", 100*kiB)

		b := c.members[1]
		b.Stop()
		b.Capacity = 0
		b.Start()
		time.Sleep(time.Minute)

		if c.holders("/letter") != 2 {
			c.Failf("only one copy is left")
		}

		far.Start()
		c.awaitHealth()
		c.until("the drained copy is gone", func() bool { return c.holders("/letter") == 2 })
		c.burn()
		c.checkSaved(far)
	})
}

func TestNewFarPeerHoldsNoOtherUp(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runFarCase(t, 1, func(c *farCase) {
		first := c.join(farAway)
		for i := range 16 {
			c.save(c.a, fmt.Sprint("/photo", i), 400*kiB)
		}
		c.awaitHealth()

		slow := farAway
		slow.Zone = "office"
		slow.CopyLater = 64 * kiB
		second := c.join(slow)
		c.save(c.a, "/letter", 100*kiB)

		c.until("the first has the letter", func() bool { return peerStatus(c.a, first).Far.BehindBytes == 0 })
		if peerStatus(c.a, second).Far.BehindBytes < miB {
			c.Failf("the letter has waited for the photos of the second peer")
		}
	})
}

// The third server has no room, so the second one has a copy that nobody at home can replace.
func TestFarCopyLetsNoServerLeave(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runFarCase(t, 2, func(c *farCase) {
		c.save(c.a, "/film", 2*miB)
		c.join(Hardware{Capacity: miB, Link: server.Link})
		c.join(farAway)
		c.until("the far peer has the film", func() bool { return c.holders("/film") == 3 })

		b := c.members[1]
		left := ask(b, func(ctx context.Context, n *node.Node) (bool, error) {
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
func TestFullFarPeerStopsNoRepair(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runFarCase(t, 2, func(c *farCase) {
		far := c.join(farAway)
		c.save(c.a, "/edited", 2*miB)
		c.awaitHealth()
		c.scatter("/edited", 1)
		c.awaitHealth()

		far.Stop()
		far.Capacity = miB
		far.Start()
		dead := c.members[1]
		third := c.join(server)
		c.until("the new server votes", func() bool { return peerStatus(c.a, third).Voter })

		dead.Crash()
		c.members = c.allBut(dead)
		c.removePeer(admin.RemoveAsk{Peer: dead.Name})
		c.until("the new server has the file", func() bool { return peerStatus(c.a, third).StoredBytes >= 2*miB })
		c.checkSaved(third)

		c.until("the status claims no whole state", func() bool {
			return strings.Contains(peerStatus(c.a, far).Far.NoState, "gaps")
		})
		c.save(c.a, "/film", 2*miB)
		c.until("the status warns", func() bool {
			return strings.Contains(fmt.Sprint(c.a.Healthy()), "is full and gets no more copies")
		})
	})
}
