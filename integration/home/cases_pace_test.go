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
	runWithOneVoter(t, func(c *oneVoterFixture) {
		defer c.voter.SystemDisk().Slow(time.Millisecond)()
		defer c.second.SystemDisk().Slow(2 * time.Millisecond)()
		c.laptop.host.SetDelay(0)

		for i := range documents {
			c.Must(c.second.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/", i), make([]byte, 8000)) }))
		}
		time.Sleep(time.Second)
		c.laptop.host.SetDelay(laptopRoundTrip / 2)

		var took time.Duration
		for i := range documents {
			time.Sleep(time.Second)
			name := fmt.Sprint("/", i)
			began := time.Now()
			c.Must(c.laptop.Use(func(d Mount) error {
				return cmp.Or(d.Truncate(name, 0), d.Edit(name, func(f File) error { return writeAndSync(f, 8000) }))
			}))
			took += time.Since(began)
		}

		trips := float64(took) / float64(documents*laptopRoundTrip)
		t.Logf("%.2f round trips", trips)
		if trips > 3 {
			t.Fail()
		}
	})
}

// trickleFsyncs syncs a small write to /note after each second.
func (c *oneVoterFixture) trickleFsyncs(times int) {
	for range times {
		time.Sleep(time.Second)
		c.Must(c.voter.Use(func(d Mount) error {
			return d.Edit("/note", func(f File) error { return writeAndSync(f, 4120) })
		}))
	}
}

func TestTrickleOfFsyncsIsBatchedIntoFewDiskSyncs(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	const times = 10
	runWithOneVoter(t, func(c *oneVoterFixture) {
		c.Must(c.voter.Use(saveNote))
		c.trickleFsyncs(4)

		var syncs atomic.Int64
		defer c.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				syncs.Add(1)
			}
		})()

		c.trickleFsyncs(times)
		t.Logf("%d syncs for %d fsyncs", syncs.Load(), times)
		if syncs.Load() > 3*times {
			t.Fail()
		}
	})
}

// runDuringFsyncBatching plays while both servers have just begun to gather a trickle. The file /large has 2 MiB.
func runDuringFsyncBatching(t *testing.T, play func(c *oneVoterFixture)) {
	runWithOneVoter(t, func(c *oneVoterFixture) {
		c.Must(c.voter.Use(func(d Mount) error {
			return cmp.Or(saveNote(d), d.SaveFile("/large", newRandomSource(2).bytes(2048*kiB)))
		}))
		c.trickleFsyncs(4)
		play(c)
	})
}

func TestWaitDurableEndsBatchingOfFsyncs(t *testing.T) {
	runDuringFsyncBatching(t, func(c *oneVoterFixture) {
		time.Sleep(time.Second)
		if isDurable(c.laptop, "/note") {
			c.Failf("the servers have not paused")
		}

		time.Sleep(time.Second)
		if !isDurable(c.laptop, "/note") {
			c.Failf("the servers still pause")
		}
	})
}

func TestTrickleDoesNotHoldBackFreedSpace(t *testing.T) {
	runDuringFsyncBatching(t, func(c *oneVoterFixture) {
		store := c.voter.daemon.Load().node.FileAdminService.Upkeep.Blocks
		before := store.Usage().Live

		c.Must(c.voter.Use(func(d Mount) error { return d.Truncate("/large", 1) })) // 0 would leave a version
		time.Sleep(time.Second)
		if after := store.Usage().Live; after >= before/10 {
			c.Failf("the blocks are not deleted: the store had %d bytes, and has %d", before, after)
		}
	})
}

func TestBatchedFsyncsSurvivePowerCutAndVoterLoss(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runDuringFsyncBatching(t, func(c *oneVoterFixture) {
		c.saved.save(c.voter, 10*kiB, 20*kiB)
		time.Sleep(2 * time.Second)

		c.CutPower(c.members...)
		c.second.Start()
		c.members = []*Machine{c.second}
		c.recoverFrom(c.members)
		c.Await("it serves", c.second.Ready)
		c.Must(checkFilesReadable(c.second, c.saved.list()))
	})
}
