//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// rewrite saves other bytes in place.
func (c *homeFixture) rewrite(path string) {
	data := c.rng.bytes(len(c.saved[path]))
	c.saved[path] = data
	c.Must(c.first.Use(func(d Mount) error {
		return d.Edit(path, func(f File) error { return cmp.Or(f.WriteAt(data, 0), f.Sync()) })
	}))
}

// discardFile removes a file for good.
func (c *homeFixture) discardFile(path string) {
	delete(c.saved, path)
	c.Must(c.first.Use(func(d Mount) error { return cmp.Or(d.Unlink(path), d.SyncDir("/")) }))
	emptyTrash(c.first, "/")
}

// loseHomeAndCheck destroys all machines at home, and expects the given files in the state that the recovery offers. It
// returns its path.
func (c *homeFixture) loseHomeAndCheck(files map[string][]byte) string {
	if listed := c.snapshots().Snapshots; len(listed) > 0 {
		c.Failf("far states are listed before the loss: %+v", listed)
	}
	top := c.loseHomeSiteWithLag(peerStatus(c.first, c.membersWhere((*Machine).Far)[0]).Far.BehindBytes > 0)
	c.first = c.members[0]
	c.first.Move(0)

	c.saved = map[string][]byte{}
	for path, data := range files {
		c.saved[top+path] = data
	}
	c.checkSaved(c.first)
	return top
}

func (c *homeFixture) checkUnreadable(path string) {
	if c.first.Use(func(d Mount) error { _, err := d.ReadFile(path); return err }) == nil {
		c.Failf("%s can be read", path)
	}
}

func (c *homeFixture) storedAtHome() (bytes int64) {
	for _, m := range c.servers() {
		bytes += peerStatus(m, m).StoredBytes
	}
	return bytes
}

// restartAnHourLater lets the time pass while all are off, because idle minutes are costly.
func (c *homeFixture) restartAnHourLater() {
	for _, m := range slices.Backward(c.members) {
		m.Stop()
	}
	time.Sleep(time.Hour)
	c.startAll()
	c.Await("the drive works", c.first.Healthy)
}

func TestLaggingFarPeerRecoversLastCompleteState(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		slow := farHardware
		slow.CopyLater = 64 * kiB
		far := c.join(slow)
		c.save(c.first, "/thesis", 200*kiB)
		c.save(c.first, "/tiny", 100)
		c.save(c.first, "/draft", 100*kiB)
		c.awaitHealth()
		earlier := maps.Clone(c.saved)

		for i := range 8 {
			c.save(c.first, fmt.Sprint("/photo", i), miB)
		}
		time.Sleep(15 * time.Second)
		c.rewrite("/thesis")
		c.rewrite("/tiny")
		c.discardFile("/draft")
		time.Sleep(40 * time.Second)

		if s := peerStatus(c.first, far).Far; s.State == nil || s.StateCurrent || s.BehindBytes == 0 {
			c.Failf("the status is %+v", s)
		}

		top := c.loseHomeAndCheck(earlier)
		for _, path := range []string{"/thesis", "/draft", top + "/photo0"} { // the states are not mixed
			c.checkUnreadable(path)
		}
	})
}

// The program writes twice as fast as the far peer copies, and overwrites parts of the state before they are sent.
func TestFarStateAdvancesUnderSteadyWrites(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/database", 200*kiB)
		c.awaitHealth()
		first := *peerStatus(c.first, far).Far.State

		c.restartAnHourLater()
		time.Sleep(10 * time.Second)
		if !peerStatus(c.first, far).Far.State.Equal(first) {
			c.Failf("a state was taken without a change")
		}

		c.rewrite("/database")
		second := maps.Clone(c.saved)
		c.saved["/database"] = slices.Clone(second["/database"])
		time.Sleep(3 * time.Second) // the state is taken

		for i := range 30 {
			c.overwriteScattered("/database", 1+i%4)
			c.save(c.first, fmt.Sprint("/recording", i), miB)
			time.Sleep(time.Second)
		}

		c.loseHomeAndCheck(second)
	})
}

func TestBytesOnlyInFarStateAreFreedAtHome(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 2, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/film", 2*miB)
		earlier := maps.Clone(c.saved)
		c.Must(c.first.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/scratch"), d.SyncDir("/")) }))
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.Layout, error) {
			return n.SetLayout(ctx, "/scratch", "copies=1")
		})
		c.save(c.first, "/scratch/file", 2*miB)
		c.awaitHealth()

		c.discardFile("/film")
		c.discardFile("/scratch/file")
		c.waitUntil("the room is free", func() bool { return c.storedAtHome() == 0 })
		c.Must(c.first.Healthy())
		if f := c.fsck(); len(f.Damaged) > 0 {
			c.Failf("fsck finds %+v", f)
		}

		excluded := c.loseHomeAndCheck(earlier) + "/scratch/file"
		c.checkUnreadable(excluded)
		if c.first.Use(func(d Mount) error { return d.CopyFile(excluded, "/scratch/copy") }) == nil {
			c.Failf("a file without bytes can be copied")
		}

		next := c.join(serverHardware)
		c.awaitHealth()
		c.waitUntil("the offered state has two copies", func() bool {
			return peerStatus(far, next).StoredBytes >= 2*miB
		})
		c.checkAllIsFreed()
	})
}

func TestStripesHaveFarCopy(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 3, func(c *homeFixture) {
		stripe := func(path string) {
			c.save(c.first, path, miB)
			c.awaitHealth()
			c.convertToStripes("/")
			c.waitUntil(path+" is in a stripe", func() bool { return len(extentsOf(c.first, path)) == 2 })
		}

		stripe("/before")
		stripe("/removed")
		far := c.join(farHardware)
		stripe("/after")
		if s := peerStatus(c.first, far).Far; s.BehindBytes+s.ExcludedBytes > 0 || s.State == nil {
			c.Failf("the conversion has taken bytes from the far peer: %+v", s)
		}

		if !far.Rot(extentsOf(c.first, "/before")[0].ID) || c.fsck().Bad == 0 {
			c.Failf("fsck finds no rot in the far copy")
		}
		c.waitUntil("the far copy is healed", func() bool { return c.fsck().Bad == 0 })

		earlier := maps.Clone(c.saved)
		c.discardFile("/removed")
		newest := c.saved
		c.waitUntil("the room is free", func() bool { return c.storedAtHome() < 4*miB })

		c.loseHomeAndCheck(earlier)
		maps.Copy(c.saved, newest)
		c.checkSaved(far)

		next := c.join(serverHardware)
		c.awaitHealth()
		c.checkSaved(next)
		c.checkAllIsFreed()
	})
}

func TestUnfinishedFarStateIsEvictedBeforeTrash(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runWithServers(t, 1, func(c *homeFixture) {
		c.first.Stop()
		c.first.Capacity = 64 * miB
		c.first.Start()
		c.awaitHealth()

		c.save(c.first, "/film", 32*miB)
		slow := farHardware
		slow.CopyLater = 64 * kiB
		far := c.join(slow)
		time.Sleep(5 * time.Second) // the state is taken

		c.discardFile("/film")
		c.save(c.first, "/letters", 12*miB)
		c.Must(c.first.Use(func(d Mount) error { return d.Unlink("/letters") }))
		c.save(c.first, "/other film", 24*miB)

		s, err := c.first.Status()
		c.Must(err)
		if why := peerStatus(c.first, far).Far.NoState; s.Trash.Entries != 1 || !strings.Contains(why, "given way") {
			c.Failf("the trash has %d entries, and of the far state the status says %q", s.Trash.Entries, why)
		}
	})
}

// dropState expects a kind of error, or nil.
func (c *homeFixture) dropState(ask admin.DropStateAsk, want error) {
	err := c.first.Ctl(func(ctx context.Context, n *node.Node) error { _, err := n.DropFarState(ctx, ask); return err })
	if !errors.Is(err, want) {
		c.Failf("%+v: %v, want %v", ask, err, want)
	}
}

func TestFullFarPeerResumesAfterDropState(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		small := farHardware
		small.Capacity = 20 * miB
		small.CopyLater = 8 * miB
		small.Link = serverHardware.Link
		far := c.join(small)
		c.save(c.first, "/old film", 12*miB)
		c.awaitHealth()

		c.save(c.first, "/new film", 12*miB)
		far.Stop()
		c.first.Stop()
		time.Sleep(time.Hour) // the next state has both films
		c.startAll()
		time.Sleep(10 * time.Second)

		c.waitUntil("the status names the command", func() bool {
			return strings.Contains(fmt.Sprint(c.first.Healthy()), "dfsctl peer drop-state "+far.Name)
		})

		c.discardFile("/old film")
		c.dropState(admin.DropStateAsk{Peer: c.first.Name, Yes: true}, fault.NotExist)
		c.dropState(admin.DropStateAsk{Peer: far.Name}, fault.Refused)
		c.dropState(admin.DropStateAsk{Peer: far.Name, Force: true}, fault.Refused)
		time.Sleep(20 * time.Second)
		if s := peerStatus(c.first, far).Far; !s.Full || s.State == nil {
			c.Failf("the far peer is not stuck: %+v", s)
		}

		c.dropState(admin.DropStateAsk{Peer: far.Name, Yes: true}, nil)
		c.waitUntil("the next state has arrived", func() bool { return peerStatus(c.first, far).Far.StateCurrent })
		c.loseHomeAndCheck(c.saved)
	})
}

func TestDropStateNeedsForceWhileDataIsDamaged(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/thesis", 200*kiB)
		c.awaitHealth()

		c.rewrite("/thesis")
		if !c.first.Rot(extentsOf(c.first, "/thesis")[0].ID) || len(c.fsck().Damaged) == 0 {
			c.Failf("fsck finds no damage")
		}
		c.waitUntil("the status warns", func() bool { return c.first.Healthy() != nil })

		c.dropState(admin.DropStateAsk{Peer: far.Name, Yes: true}, fault.Refused)
		c.dropState(admin.DropStateAsk{Peer: far.Name, Yes: true, Force: true}, nil)
		if s := peerStatus(c.first, far).Far; s.State != nil {
			c.Failf("the status still claims a state: %+v", s)
		}
	})
}
