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

// diskFixture is a home in which nas has nearly all its data on an extra disk, and no room to replace it.
type diskFixture struct {
	*homeFixture
	nas, other *Machine
}

const (
	diskGrace = 20 * time.Second
	diskBytes = 24 * miB // at least so much is saved
)

// runDiskFixture saves whole extents, pieces, clones, and bytes that only a snapshot has.
func runDiskFixture(t *testing.T, nasLeads bool, test func(diskFixture)) {
	rng := newRandomSource(testenv.Seed(t))
	nas := Hardware{Capacity: miB, Disk: 1 << 30, Link: serverHardware.Link}
	Run(t, func(h *Home) {
		h.Configure = func(cfg *node.Config) { cfg.Grace.Vanished = diskGrace }
		fx := diskFixture{homeFixture: &homeFixture{scenario: &scenario{Home: h, rng: rng}, saved: map[string][]byte{}}}

		if nasLeads {
			fx.first = fx.join(nas)
			fx.nas, fx.other = fx.first, fx.join(serverHardware)
		} else {
			fx.first = fx.join(serverHardware)
			fx.other, fx.nas = fx.first, fx.join(nas)
		}
		fx.awaitHealth()

		fx.save(fx.first, "/film", diskBytes)
		for i := range 20 {
			fx.save(fx.first, fmt.Sprint("/photo", i), 200*kiB)
		}

		fx.Must(fx.first.Use(func(d Mount) error { return d.CopyFile("/photo0", "/clone") }))
		fx.saved["/clone"] = fx.saved["/photo0"]
		mustCtl(fx.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.CreateSnapshot(ctx, "/", "s", false)
		})
		fx.saved["/.snapshots/s/film"] = append([]byte(nil), fx.saved["/film"]...)
		fx.overwriteScattered("/film", 3)

		fx.awaitHealth()
		test(fx)
	})
}

// unplugPastGrace takes the disk away until its copies do not count any more.
func (h diskFixture) unplugPastGrace() (plugIn func()) {
	plugIn = h.nas.UnplugDisk()
	time.Sleep(2 * diskGrace)
	if isDurable(h.first, "/film") || h.first.Healthy() == nil {
		h.Failf("the copies on an absent disk count")
	}
	return plugIn
}

// requireNoTransfer brings the disk back, and waits until all data is safe.
func (h diskFixture) requireNoTransfer(returnDisk func()) {
	sentBytes := func() (bytes int) { return h.nas.host.Traffic(0) }
	before := sentBytes()
	returnDisk()
	h.awaitHealth()
	if n := sentBytes() - before; n > diskBytes/100 {
		h.Failf("%d bytes were sent for a disk that has them", n)
	}

	time.Sleep(20 * time.Second) // the disk carries out the deletes that it has missed
	if report := h.fsck(); report.Bad > 0 || len(report.Damaged) > 0 || !isDurable(h.first, "/") {
		h.Failf("the drive is not durable: %+v", report)
	}
	h.checkSaved(h.nas)
}

func TestReturnedDiskNeedsNoDataTransfer(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	caps.Shrink(t)
	runDiskFixture(t, false, func(h diskFixture) {
		h.requireNoTransfer(h.unplugPastGrace())
		plugIn := h.unplugPastGrace()
		h.nas.Stop()
		h.requireNoTransfer(func() { plugIn(); h.nas.Start() })
	})
}

// The disk is back before the peer has got the deletes of the copies that it has given up.
func TestDiskReturningBeforeDeletesNeedsNoDataTransfer(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, false, func(h diskFixture) {
		plugIn := h.nas.UnplugDisk()
		for time.Sleep(diskGrace - time.Second); h.replicaCount("/film") == 2; {
			time.Sleep(10 * time.Millisecond)
		}
		h.nas.Crash()
		h.requireNoTransfer(func() { plugIn(); h.nas.Start() })
	})
}

func TestReturnedDiskKeepsItsShards(t *testing.T) {
	testenv.NeedAll(t, "it converts a file to stripes")
	runDiskFixture(t, true, func(h diskFixture) {
		h.join(serverHardware)

		h.Must(h.first.Use(func(d Mount) error { return d.Mkdir("/wide") }))
		h.save(h.first, "/wide/film", diskBytes)
		h.waitUntil("the film is in stripes", func() bool {
			h.convertToStripes("/wide")
			return len(extentsOf(h.first, "/wide/film")[0].Replicas) != 2
		})
		h.awaitHealth()

		plugIn := h.nas.UnplugDisk()
		time.Sleep(4 * diskGrace)
		if isDurable(h.first, "/wide") {
			h.Failf("the shards on an absent disk count")
		}
		h.requireNoTransfer(plugIn)
	})
}

func TestReturnedDiskServesBeforeItIsVerified(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, true, func(h diskFixture) {
		plugIn := h.unplugPastGrace()
		h.other.Stop()

		h.scrubNAS("pause")
		reads := h.readsDuring(func() {
			plugIn()
			time.Sleep(30 * time.Second)
		})

		if reads > 10 {
			h.Failf("the disk was read %d times", reads)
		}
		h.checkSaved(h.nas)

		h.CutPower(h.nas)
		h.nas.Start()
		h.Await("the peer serves", h.nas.Ready)
		h.requireRemovalRefused()
		h.removeOtherAfterScrub()
	})
}

// readsDuring counts the reads of the extra disk.
func (h diskFixture) readsDuring(fn func()) int64 {
	var reads atomic.Int64
	removeHook := h.nas.ExtraDisk().OnRequest(func(call disk.Syscall) error {
		if call.Op == disk.OpRead {
			reads.Add(1)
		}
		return nil
	})
	defer removeHook()
	fn()
	return reads.Load()
}

func (h diskFixture) scrubNAS(verb string) {
	mustCtl(h.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.Scrub(ctx, verb) })
}

// requireRemovalRefused tries to remove the other peer, which is off.
func (h diskFixture) requireRemovalRefused() {
	time.Sleep(30 * time.Second)
	if err := h.nas.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.RemovePeer(ctx, admin.RemoveAsk{Peer: h.other.Name})
		return err
	}); !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), "returned disk") {
		h.Failf("the removal of the peer with the only verified copies: %v", err)
	}
}

func (h diskFixture) removeOtherAfterScrub() {
	h.scrubNAS("start")
	h.members = h.membersExcept(h.other)
	h.removePeer(admin.RemoveAsk{Peer: h.other.Name})
	h.checkSaved(h.nas)
}

// The other peer is off first, so the maps never stop naming the copies of the disk.
func TestReturnedDiskIsVerifiedEvenIfStillInFileMaps(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, true, func(h diskFixture) {
		h.other.Stop()
		h.scrubNAS("pause")
		h.unplugPastGrace()()
		h.requireRemovalRefused()
		h.removeOtherAfterScrub()
	})
}

func TestReturnedDiskIsNotVerifiedInItsAbsence(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, true, func(h diskFixture) {
		plugIn := h.unplugPastGrace()
		h.other.Stop()
		h.scrubNAS("pause")
		plugIn()
		time.Sleep(30 * time.Second)

		plugIn = h.nas.UnplugDisk()
		time.Sleep(diskGrace / 4)
		h.scrubNAS("start")
		time.Sleep(diskGrace / 2)
		h.scrubNAS("pause")
		plugIn()

		h.requireRemovalRefused()
		h.removeOtherAfterScrub()
	})
}

func TestReturnedDiskWithRotStaysUnverifiedAfterARestart(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, true, func(h diskFixture) {
		for _, e := range extentsOf(h.first, "/.snapshots/s/film") {
			h.nas.CorruptExtent(e.ID)
		}

		plugIn := h.unplugPastGrace()
		h.other.Stop()
		plugIn()
		h.requireRemovalRefused()

		h.nas.Stop()
		h.nas.Start()
		h.Await("the peer serves", h.nas.Ready)
		h.requireRemovalRefused()
	})
}

func TestUnverifiedDiskKeepsClusterDegraded(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runDiskFixture(t, false, func(h diskFixture) {
		h.scrubNAS("pause")
		h.save(h.first, "/rotten", 2*miB)
		h.Must(errUnless(h.nas.CorruptExtent(extentsOf(h.first, "/rotten")[0].ID)))

		expectDiskInStatus := func() {
			time.Sleep(30 * time.Second)
			s, err := h.other.Status()
			if err != nil || s.Cluster.Health != admin.Degraded ||
				!strings.Contains(s.Cluster.Reason, "returned disk") ||
				!strings.Contains(s.Cluster.NextFailure, "returned disk") {
				t.Errorf("status: %+v, %v", s.Cluster, err)
			}
		}

		h.unplugPastGrace()()
		expectDiskInStatus()
		h.nas.Stop()
		h.nas.Start()
		expectDiskInStatus()

		h.waitUntil("the file is durable without the scrub", func() bool { return isDurable(h.first, "/rotten") })
		if report := h.fsck(); report.Bad > 0 {
			h.Failf("a rotten copy counted as durable: %+v", report)
		}

		h.scrubNAS("start")
		h.awaitHealth()
	})
}

func TestWaitDurableReadsAnUnverifiedDiskOnce(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, false, func(h diskFixture) {
		h.scrubNAS("pause")
		h.unplugPastGrace()()
		time.Sleep(30 * time.Second)

		waitForFilm := func() { h.Must(errUnless(isDurable(h.other, "/film") && isDurable(h.nas, "/film"))) }
		waitForAll := func() {
			err := h.other.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.Durable(ctx, "/")
				return err
			})
			if !errors.Is(err, fault.Busy) || !strings.Contains(err.Error(), "paused: dfsctl scrub start") {
				h.Failf("wait durable on the whole drive: %v", err)
			}
		}

		driveReads := h.readsDuring(waitForAll)
		firstReads := h.readsDuring(waitForFilm)
		secondReads := h.readsDuring(waitForFilm)
		if driveReads > 0 || firstReads == 0 || secondReads > 0 {
			h.Failf("%d reads for the drive; %d and then %d for a file", driveReads, firstReads, secondReads)
		}

		h.unplugPastGrace()()
		time.Sleep(30 * time.Second)
		if h.readsDuring(waitForFilm) == 0 {
			h.Failf("a read from before the disk's absence counts")
		}

		h.scrubNAS("start")
		h.waitUntil("the drive is durable", func() bool { return isDurable(h.other, "/") })
	})
}

// A peer reports its returned disk only after a delay.
func TestWaitDurableReportsJustReturnedDisk(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDiskFixture(t, false, func(h diskFixture) {
		h.scrubNAS("pause")
		h.unplugPastGrace()()

		isUnverified := func(_ context.Context, n *node.Node) (bool, error) {
			return n.FileAdminService.Upkeep.Unverified(), nil
		}
		for deadline := time.Now().Add(time.Minute); !mustCtl(h.nas, isUnverified) && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}

		for _, m := range []*Machine{h.nas, h.other} {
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
	runDiskFixture(t, true, func(h diskFixture) {
		h.join(serverHardware)
		h.Must(h.first.Use(func(d Mount) error { return d.Mkdir("/wide") }))
		h.save(h.first, "/wide/film", diskBytes)
		h.waitUntil("the film is in stripes", func() bool {
			h.convertToStripes("/wide")
			return len(extentsOf(h.first, "/wide/film")[0].Replicas) != 2
		})
		h.awaitHealth()

		plugIn := h.nas.UnplugDisk()
		time.Sleep(4 * diskGrace)
		request := admin.DiskAsk{Path: h.nas.extraDiskDir(), Bytes: 1 << 30, ForceLost: true}
		mustCtl(h.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.RemoveDisk(ctx, request) })

		corrupted := false
		for _, e := range extentsOf(h.first, "/wide/film") {
			corrupted = h.nas.CorruptExtent(e.ID[:16]) || corrupted // the shards of a stripe begin alike
		}
		h.Must(errUnless(corrupted))

		plugIn()
		mustCtl(h.nas, func(ctx context.Context, n *node.Node) (any, error) { return n.AddDisk(ctx, request) })
		h.awaitHealth()
		if report := h.fsck(); report.Bad > 0 {
			h.Failf("the drive was healthy with rotten shards: %+v", report)
		}
	})
}
