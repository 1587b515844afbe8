//go:build linux

package home

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/caps"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// diskFixture is a home in which nas has nearly all its data on a further disk, and no room to replace it.
type diskFixture struct {
	*homeFixture
	nas, other *Machine
}

const (
	diskGrace = 20 * time.Second
	diskBytes = 24 * miB // at least so much is saved
)

// runDiskFixture saves whole extents, pieces, clones, and bytes that only a snapshot has.
func runDiskFixture(t *testing.T, nasLeads bool, play func(diskFixture)) {
	rng := newRandomSource(testenv.Seed(t))
	nas := Hardware{Capacity: miB, Disk: 1 << 30, Link: serverHardware.Link}
	Run(t, func(h *Home) {
		h.Configure = func(c *node.Config) { c.Grace.Vanished = diskGrace }
		c := diskFixture{homeFixture: &homeFixture{scenario: &scenario{Home: h, rng: rng}, saved: map[string][]byte{}}}

		if nasLeads {
			c.first = c.join(nas)
			c.nas, c.other = c.first, c.join(serverHardware)
		} else {
			c.first = c.join(serverHardware)
			c.other, c.nas = c.first, c.join(nas)
		}
		c.awaitHealth()

		c.save(c.first, "/film", diskBytes)
		for i := range 20 {
			c.save(c.first, fmt.Sprint("/photo", i), 200*kiB)
		}

		c.Must(c.first.Use(func(d Mount) error { return d.CopyFile("/photo0", "/clone") }))
		c.saved["/clone"] = c.saved["/photo0"]
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.CreateSnapshot(ctx, "/", "s", false)
		})
		c.saved["/.snapshots/s/film"] = append([]byte(nil), c.saved["/film"]...)
		c.overwriteScattered("/film", 3)

		c.awaitHealth()
		play(c)
	})
}

// unplug takes the disk away until its copies do not count any more.
func (c diskFixture) unplug() (plugIn func()) {
	plugIn = c.nas.UnplugDisk()
	time.Sleep(2 * diskGrace)
	if isDurable(c.first, "/film") || c.first.Healthy() == nil {
		c.Failf("the copies on an absent disk count")
	}
	return plugIn
}

// requireNoTransfer brings the disk back, and waits until all data is safe.
func (c diskFixture) requireNoTransfer(back func()) {
	sent := func() (bytes int) { return c.nas.host.Traffic(0) }
	before := sent()
	back()
	c.awaitHealth()
	if n := sent() - before; n > diskBytes/100 {
		c.Failf("%d bytes were sent for a disk that has them", n)
	}

	time.Sleep(20 * time.Second) // the disk carries out the deletes that it has missed
	if found := c.fsck(); found.Bad > 0 || len(found.Damaged) > 0 || !isDurable(c.first, "/") {
		c.Failf("the drive is not durable: %+v", found)
	}
	c.checkSaved(c.nas)
}

func TestReturnedDiskNeedsNoDataTransfer(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	caps.Shrink(t)
	runDiskFixture(t, false, func(c diskFixture) {
		c.requireNoTransfer(c.unplug())
		plugIn := c.unplug()
		c.nas.Stop()
		c.requireNoTransfer(func() { plugIn(); c.nas.Start() })
	})
}

// The disk is back before the peer has got the deletes of the copies that it has given up.
func TestDiskReturningBeforeDeletesNeedsNoDataTransfer(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, false, func(c diskFixture) {
		plugIn := c.nas.UnplugDisk()
		for time.Sleep(diskGrace - time.Second); c.replicaCount("/film") == 2; {
			time.Sleep(10 * time.Millisecond)
		}
		c.nas.Crash()
		c.requireNoTransfer(func() { plugIn(); c.nas.Start() })
	})
}

func TestReturnedDiskKeepsItsShards(t *testing.T) {
	testenv.NeedAll(t, "it converts a file to stripes")
	runDiskFixture(t, true, func(c diskFixture) {
		c.join(serverHardware)

		c.Must(c.first.Use(func(d Mount) error { return d.Mkdir("/wide") }))
		c.save(c.first, "/wide/film", diskBytes)
		c.waitUntil("the film is in stripes", func() bool {
			c.convertToStripes("/wide")
			return len(extentsOf(c.first, "/wide/film")[0].Replicas) != 2
		})
		c.awaitHealth()

		plugIn := c.nas.UnplugDisk()
		time.Sleep(4 * diskGrace)
		if isDurable(c.first, "/wide") {
			c.Failf("the shards on an absent disk count")
		}
		c.requireNoTransfer(plugIn)
	})
}

func TestReturnedDiskServesBeforeItIsVerified(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, true, func(c diskFixture) {
		plugIn := c.unplug()
		c.other.Stop()

		c.scrubNAS("pause")
		reads := c.readsDuring(func() {
			plugIn()
			time.Sleep(30 * time.Second)
		})

		if reads > 10 {
			c.Failf("the disk was read %d times", reads)
		}
		c.checkSaved(c.nas)

		c.CutPower(c.nas)
		c.nas.Start()
		c.Await("the peer serves", c.nas.Ready)
		c.requireRemovalRefused()
		c.removeOtherAfterScrub()
	})
}

// readsDuring counts the reads of the further disk.
func (c diskFixture) readsDuring(fn func()) int64 {
	var reads atomic.Int64
	end := c.nas.FurtherDisk().OnRequest(func(call disk.Syscall) error {
		if call.Op == disk.OpRead {
			reads.Add(1)
		}
		return nil
	})
	defer end()
	fn()
	return reads.Load()
}

func (c diskFixture) scrubNAS(verb string) {
	mustCtl(c.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.Scrub(ctx, verb) })
}

// requireRemovalRefused tries to remove the other peer, which is off.
func (c diskFixture) requireRemovalRefused() {
	time.Sleep(30 * time.Second)
	if err := c.nas.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: c.other.Name})
		return err
	}); !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "returned disk") {
		c.Failf("the removal of the peer with the only verified copies: %v", err)
	}
}

func (c diskFixture) removeOtherAfterScrub() {
	c.scrubNAS("start")
	c.members = c.membersExcept(c.other)
	c.removePeer(admin.RemoveAsk{Peer: c.other.Name})
	c.checkSaved(c.nas)
}

// The other peer is off first, so the maps never stop naming the copies of the disk.
func TestReturnedDiskIsVerifiedEvenIfStillInFileMaps(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, true, func(c diskFixture) {
		c.other.Stop()
		c.scrubNAS("pause")
		c.unplug()()
		c.requireRemovalRefused()
		c.removeOtherAfterScrub()
	})
}

func TestReturnedDiskIsNotVerifiedInItsAbsence(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, true, func(c diskFixture) {
		plugIn := c.unplug()
		c.other.Stop()
		c.scrubNAS("pause")
		plugIn()
		time.Sleep(30 * time.Second)

		plugIn = c.nas.UnplugDisk()
		time.Sleep(diskGrace / 4)
		c.scrubNAS("start")
		time.Sleep(diskGrace / 2)
		c.scrubNAS("pause")
		plugIn()

		c.requireRemovalRefused()
		c.removeOtherAfterScrub()
	})
}

func TestReturnedDiskWithRotStaysUnverifiedAfterARestart(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, true, func(c diskFixture) {
		for _, e := range extentsOf(c.first, "/.snapshots/s/film") {
			c.nas.Rot(e.ID)
		}

		plugIn := c.unplug()
		c.other.Stop()
		plugIn()
		c.requireRemovalRefused()

		c.nas.Stop()
		c.nas.Start()
		c.Await("the peer serves", c.nas.Ready)
		c.requireRemovalRefused()
	})
}

func TestUnverifiedDiskKeepsClusterDegraded(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, false, func(c diskFixture) {
		c.scrubNAS("pause")
		c.save(c.first, "/rotten", 2*miB)
		c.Must(errUnless(c.nas.Rot(extentsOf(c.first, "/rotten")[0].ID)))

		wantNamed := func() {
			time.Sleep(30 * time.Second)
			s, err := c.other.Status()
			if err != nil || s.Cluster.Health != admin.Degraded ||
				!strings.Contains(s.Cluster.Reason, "returned disk") ||
				!strings.Contains(s.Cluster.NextFailure, "returned disk") {
				t.Errorf("status: %+v, %v", s.Cluster, err)
			}
		}

		c.unplug()()
		wantNamed()
		c.nas.Stop()
		c.nas.Start()
		wantNamed()

		c.waitUntil("the file is durable without the scrub", func() bool { return isDurable(c.first, "/rotten") })
		if found := c.fsck(); found.Bad > 0 {
			c.Failf("a rotten copy counted as durable: %+v", found)
		}

		c.scrubNAS("start")
		c.awaitHealth()
	})
}

func TestWaitDurableReadsAnUnverifiedDiskOnce(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, false, func(c diskFixture) {
		c.scrubNAS("pause")
		c.unplug()()
		time.Sleep(30 * time.Second)

		waitForFilm := func() { c.Must(errUnless(isDurable(c.other, "/film") && isDurable(c.nas, "/film"))) }
		waitForAll := func() {
			err := c.other.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.Durable(ctx, "/")
				return err
			})
			if !errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), "paused: dfsctl scrub start") {
				c.Failf("wait durable on the whole drive: %v", err)
			}
		}

		all := c.readsDuring(waitForAll)
		first := c.readsDuring(waitForFilm)
		second := c.readsDuring(waitForFilm)
		if all > 0 || first == 0 || second > 0 {
			c.Failf("%d reads for the drive; %d and then %d for a file", all, first, second)
		}

		c.unplug()()
		time.Sleep(30 * time.Second)
		if c.readsDuring(waitForFilm) == 0 {
			c.Failf("a read from before the disk's absence counts")
		}

		c.scrubNAS("start")
		c.waitUntil("the drive is durable", func() bool { return isDurable(c.other, "/") })
	})
}

// A peer's report tells of its returned disk only a moment later.
func TestWaitDurableReportsJustReturnedDisk(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, false, func(c diskFixture) {
		c.scrubNAS("pause")
		c.unplug()()

		unverified := func(_ context.Context, n *node.Node) (bool, error) {
			return n.FileAdminService.Upkeep.Unverified(), nil
		}
		for end := time.Now().Add(time.Minute); !mustCtl(c.nas, unverified) && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}

		for _, m := range []*Machine{c.nas, c.other} {
			err := m.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.Durable(ctx, "/")
				return err
			})
			if !errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), "returned disk") {
				t.Errorf("wait durable on the whole drive: %v", err)
			}
		}
	})
}

// The maps never stop naming shards, so nothing but the opening of the disk can ask for the scrub.
func TestReaddedDiskIsScrubbed(t *testing.T) {
	testenv.NeedAll(t, "it converts a file to stripes")
	runDiskFixture(t, true, func(c diskFixture) {
		c.join(serverHardware)
		c.Must(c.first.Use(func(d Mount) error { return d.Mkdir("/wide") }))
		c.save(c.first, "/wide/film", diskBytes)
		c.waitUntil("the film is in stripes", func() bool {
			c.convertToStripes("/wide")
			return len(extentsOf(c.first, "/wide/film")[0].Replicas) != 2
		})
		c.awaitHealth()

		plugIn := c.nas.UnplugDisk()
		time.Sleep(4 * diskGrace)
		at := admin.DiskAsk{Path: c.nas.furtherDiskDir(), Bytes: 1 << 30, ForceLost: true}
		mustCtl(c.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.RemoveDisk(ctx, at) })

		rotten := false
		for _, e := range extentsOf(c.first, "/wide/film") {
			rotten = c.nas.Rot(e.ID[:16]) || rotten // the shards of a stripe begin alike
		}
		c.Must(errUnless(rotten))

		plugIn()
		mustCtl(c.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.AddDisk(ctx, at) })
		c.awaitHealth()
		if found := c.fsck(); found.Bad > 0 {
			c.Failf("the drive was healthy with rotten shards: %+v", found)
		}
	})
}
