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
func TestRoundTripsOfSavesSoonAfterAMove(t *testing.T) {
	const documents = 5
	runOneVote(t, func(c *oneVote) {
		defer c.voter.SystemDisk().Slow(time.Millisecond)()
		defer c.second.SystemDisk().Slow(2 * time.Millisecond)()
		c.laptop.host.SetDelay(0)

		for i := range documents {
			c.Must(c.second.Use(func(d Mount) error { return d.SaveFile(fmt.Sprint("/", i), make([]byte, 8000)) }))
		}
		time.Sleep(time.Second)
		c.laptop.host.SetDelay(laptopTrip / 2)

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

		trips := float64(took) / float64(documents*laptopTrip)
		t.Logf("%.2f round trips", trips)
		if trips > 3 {
			t.Fail()
		}
	})
}

// trickle syncs a small write to /note after each second.
func (c *oneVote) trickle(times int) {
	for range times {
		time.Sleep(time.Second)
		c.Must(c.voter.Use(func(d Mount) error {
			return d.Edit("/note", func(f File) error { return writeAndSync(f, 4120) })
		}))
	}
}

func TestTrickleOfFsyncsSharesItsUpkeep(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	const times = 10
	runOneVote(t, func(c *oneVote) {
		c.Must(c.voter.Use(saveNote))
		c.trickle(4)

		var syncs atomic.Int64
		defer c.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				syncs.Add(1)
			}
		})()

		c.trickle(times)
		t.Logf("%d syncs for %d fsyncs", syncs.Load(), times)
		if syncs.Load() > 3*times {
			t.Fail()
		}
	})
}

// duringPause plays while both servers have just begun to gather a trickle. The file /large has 2 MiB.
func duringPause(t *testing.T, play func(c *oneVote)) {
	runOneVote(t, func(c *oneVote) {
		c.Must(c.voter.Use(func(d Mount) error {
			return cmp.Or(saveNote(d), d.SaveFile("/large", newDice(2).bytes(2048*kiB)))
		}))
		c.trickle(4)
		play(c)
	})
}

func TestWaitDurableEndsThePauseOfATrickle(t *testing.T) {
	duringPause(t, func(c *oneVote) {
		time.Sleep(time.Second)
		if durable(c.laptop, "/note") {
			c.Failf("the servers have not paused")
		}
		time.Sleep(time.Second)
		if !durable(c.laptop, "/note") {
			c.Failf("the servers still pause")
		}
	})
}

func TestTrickleDoesNotHoldBackFreedSpace(t *testing.T) {
	duringPause(t, func(c *oneVote) {
		store := c.voter.daemon.Load().node.FileAdminService.Upkeep.Blocks
		before := store.Usage().Live
		c.Must(c.voter.Use(func(d Mount) error { return d.Truncate("/large", 1) })) // 0 would leave a version
		time.Sleep(time.Second)
		if after := store.Usage().Live; after >= before/10 {
			c.Failf("the blocks are not deleted: the store had %d bytes, and has %d", before, after)
		}
	})
}

func TestGatheredFsyncsOutliveAPowerCutAndTheVoter(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	duringPause(t, func(c *oneVote) {
		c.saved.save(c.voter, 10*kiB, 20*kiB)
		time.Sleep(2 * time.Second)

		c.CutPower(c.members...)
		c.second.Start()
		c.members = []*Machine{c.second}
		c.recoverFrom(c.members)
		c.Await("it serves", c.second.Ready)
		c.Must(readBack(c.second, c.saved.soFar()))
	})
}
