//go:build linux

package home

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/net/testenv"
)

// The laptop keeps its connections while it leaves home, as in a VPN.
func TestSavesNeedFewRoundTripsAfterLatencyRises(t *testing.T) {
	const documents = 5
	runWithOneVoter(t, func(h *oneVoterFixture) {
		defer h.voter.SystemDisk().SlowDown(time.Millisecond)()
		defer h.second.SystemDisk().SlowDown(2 * time.Millisecond)()
		h.laptop.host.SetDelay(0)

		for i := range documents {
			h.Must(h.second.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/", i), make([]byte, 8000)) }))
		}
		time.Sleep(time.Second)
		h.laptop.host.SetDelay(laptopRoundTrip / 2)

		var elapsed time.Duration
		for i := range documents {
			time.Sleep(time.Second)
			name := fmt.Sprint("/", i)
			start := time.Now()
			h.Must(h.laptop.Use(func(d Mount) error {
				return cmp.Or(d.Truncate(name, 0), d.Edit(name, func(f File) error { return writeAndSync(f, 8000) }))
			}))
			elapsed += time.Since(start)
		}

		trips := float64(elapsed) / float64(documents*laptopRoundTrip)
		t.Logf("%.2f round trips", trips)
		if trips > 3 {
			t.Fail()
		}
	})
}

// trickleFsyncs syncs a small write to /note after each second.
func (h *oneVoterFixture) trickleFsyncs(times int) {
	for range times {
		time.Sleep(time.Second)
		h.Must(h.voter.Use(func(d Mount) error {
			return d.Edit("/note", func(f File) error { return writeAndSync(f, 4120) })
		}))
	}
}

func TestTrickleOfFsyncsIsBatchedIntoFewDiskSyncs(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	const times = 10
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.voter.Use(saveNote))
		h.trickleFsyncs(4)

		var syncs atomic.Int64
		defer h.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				syncs.Add(1)
			}
		})()

		h.trickleFsyncs(times)
		t.Logf("%d syncs for %d fsyncs", syncs.Load(), times)
		if syncs.Load() > 3*times {
			t.Fail()
		}
	})
}

// runDuringFsyncBatching runs test just after both servers have begun to batch fsyncs. The file /large has 2 MiB.
func runDuringFsyncBatching(t *testing.T, test func(h *oneVoterFixture)) {
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.voter.Use(func(d Mount) error {
			return cmp.Or(saveNote(d), d.SaveFile("/large", newRandomSource(2).bytes(2048*kiB)))
		}))
		h.trickleFsyncs(4)
		test(h)
	})
}

func TestWaitDurableEndsBatchingOfFsyncs(t *testing.T) {
	runDuringFsyncBatching(t, func(h *oneVoterFixture) {
		time.Sleep(time.Second)
		if isDurable(h.laptop, "/note") {
			h.Failf("the servers have not paused")
		}

		time.Sleep(time.Second)
		if !isDurable(h.laptop, "/note") {
			h.Failf("the servers still pause")
		}
	})
}

func TestTrickleDoesNotHoldBackFreedSpace(t *testing.T) {
	runDuringFsyncBatching(t, func(h *oneVoterFixture) {
		store := h.voter.daemon.Load().node.FileAdminService.Upkeep.Blocks
		before := store.Usage().Live

		h.Must(h.voter.Use(func(d Mount) error { return d.Truncate("/large", 1) })) // 0 would leave a version
		time.Sleep(time.Second)
		if after := store.Usage().Live; after >= before/10 {
			h.Failf("the blocks are not deleted: the store had %d bytes, and has %d", before, after)
		}
	})
}

func TestBatchedFsyncsSurvivePowerCutAndVoterLoss(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDuringFsyncBatching(t, func(h *oneVoterFixture) {
		h.saved.save(h.voter, 10*kiB, 20*kiB)
		time.Sleep(2 * time.Second)

		h.CutPower(h.members...)
		h.second.Start()
		h.members = []*Machine{h.second}
		h.recoverFrom(h.members)
		h.Await("it serves", h.second.Ready)
		h.Must(checkFilesReadable(h.second, h.saved.list()))
	})
}
