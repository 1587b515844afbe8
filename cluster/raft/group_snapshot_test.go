package raft_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/net/simnet"
)

// TestLearnerCatchesUpBySnapshot cuts the log's beginning before a new peer joins, and again while a peer is away.
func TestLearnerCatchesUpBySnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 3)
		c.all[0].stop()
		c.all[0].opts.Keep, c.all[0].opts.KeepBytes = 1, 1
		c.all[0].start()
		for i := range 300 {
			c.all[0].mustPropose(fmt.Sprint(i, string(make([]byte, 100))))
		}

		forget := func() {
			c.all[0].machine.mu.Lock()
			c.all[0].machine.durable = c.all[0].machine.applied
			c.all[0].machine.mu.Unlock()
			c.all[0].mustPropose("so that the checkpoint is seen")
			first := c.all[0].Status().First
			for range 100 {
				if c.all[0].Status().First > first {
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
			t.Fatal("the log forgets nothing: ", c.all[0].Status())
		}

		forget()
		c.members(1)
		c.agree()
		if c.all[1].resets == 0 || c.all[2].resets == 0 {
			t.Fatal("snapshots installed:", c.all[1].resets, c.all[2].resets)
		}

		c.all[2].kill(nil)
		for i := range 300 {
			c.all[0].mustPropose(fmt.Sprint("more", i, string(make([]byte, 100))))
		}
		forget()
		c.all[2].start()
		c.all[1].mustPropose("end")
		c.agree()

		// A peer that lost its state, but not its log, gets the state from another peer.
		c.members(3)
		c.all[2].stop()
		c.all[2].machine = newJournal()
		c.all[2].disk.Cut(nil)
		if c.all[2].resets == 0 {
			t.Fatal("no snapshot after the second gap")
		}
		resets := c.all[2].resets
		c.all[2].start()
		c.all[2].mustPropose("whole again")
		c.agree()
		if c.all[2].resets != resets+1 {
			t.Fatal("state was not fetched")
		}
	})
}

// A peer may stop when a snapshot is installed and the log does not know of it yet. It must lose nothing.
func TestStoppedWhileASnapshotIsInstalled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 2)
		l, r := c.all[0], c.all[1]
		l.stop()
		l.opts.Keep, l.opts.KeepBytes = 1, 1
		l.start()

		for i := range 100 {
			l.mustPropose(fmt.Sprint(i, string(make([]byte, 100))))
		}
		l.machine.mu.Lock()
		l.machine.durable = l.machine.applied
		l.machine.mu.Unlock()
		l.mustPropose("so that the checkpoint is seen")
		for l.Status().First == 1 {
			time.Sleep(100 * time.Millisecond)
		}

		stopped := make(chan error, 1)
		r.machine.restored = func() {
			go func() { stopped <- r.stop() }()
			time.Sleep(5 * time.Second) // by then no goroutine waits for the snapshot
		}
		c.members(1)
		if err := <-stopped; err != nil {
			t.Fatal(err)
		}

		r.machine.restored = nil
		r.start()
		r.mustPropose("whole")
		c.agree()
		if r.resets > 2 { // the leader may not know of the first snapshot, and send another
			t.Errorf("%d snapshots", r.resets)
		}
	})
}

func TestLongTransferContinuesAfterAnOutage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 2)
		l, r := c.all[0], c.all[1]
		for i := range 600 { // a chunk for each
			l.mustPropose(fmt.Sprint(i))
		}

		l.stop()
		l.opts.Keep = 1
		l.opts.KeepBytes = 1
		l.machine.durable = l.machine.applied
		l.start()
		for l.Status().First == 1 {
			l.mustPropose(fmt.Sprint(time.Now()))
			time.Sleep(time.Second)
		}

		l.stop()
		l.opts.Keep = 0
		l.opts.KeepBytes = 0
		l.start()

		c.net.SetConditions(simnet.LinkConditions{Min: 50 * time.Millisecond})
		c.members(1)
		time.Sleep(45 * time.Second)
		if r.machine.begun.Load() != 1 || len(r.machine.list()) > 0 {
			t.Fatal("no transfer is under way")
		}

		c.net.Isolate(r.id)
		l.mustPropose("meanwhile")
		time.Sleep(30 * time.Second)
		c.net.Heal()
		time.Sleep(2 * time.Minute)
		c.agree()
		if r.machine.begun.Load() != 1 {
			t.Fatalf("%d transfers", r.machine.begun.Load())
		}
	})
}

func TestStateThatDoesNotFitTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newPeers(t, 1)
		c.all[0].mustPropose("op")
		c.all[0].stop()
		c.all[0].machine.applied = 1000
		if err := c.all[0].tryStart(); !errors.Is(err, fault.Corrupt) {
			t.Fatal(err)
		}

		c.all[0].machine = newJournal()
		c.all[0].start()
		if ops := c.agree(); len(ops) != 1 {
			t.Fatal("the log was not replayed:", ops)
		}
	})
}
