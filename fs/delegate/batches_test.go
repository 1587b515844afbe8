package delegate_test

import (
	"fmt"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/delegate"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/clock/clocktest"
)

// A program that never pauses always has ops in the queue. They are still batched, unless a caller waits for them.
func TestSteadyOpsShareBatches(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const roundTrip = 3 * time.Millisecond
		local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{})
		if err != nil {
			t.Fatal(err)
		}
		l := &fakeLog{Local: local, afterBatch: func() { time.Sleep(roundTrip) }}
		manager := delegate.New(l, alwaysLeased{coherencetest.SingleMount{Store: l}},
			delegate.Options{Session: l.Session()})
		l.Machine().Subscribe(changeForwarder{manager})
		go func() { _ = manager.Run(t.Context()) }()

		dir := meta.Root
		for i := range 1000 {
			result, err := manager.Apply(t.Context(),
				meta.Create{Dir: dir, Name: fmt.Sprint(i), Type: meta.Dir, Delegate: true})
			if err != nil {
				t.Fatal(err)
			}
			dir = result.Inode.Ino
			time.Sleep(time.Millisecond)
		}

		start := time.Now()
		if err := manager.WaitLogged(t.Context()); err != nil || time.Since(start) > 2*roundTrip {
			t.Errorf("the wait for the log took %v: %v", time.Since(start), err)
		}
		if l.batches < 9 || l.batches > 11 {
			t.Errorf("%d batches in a second", l.batches)
		}
	})
}
