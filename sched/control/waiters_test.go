package control

import (
	"sync"
	"testing"
	"time"

	"dfs/sched/plane"
)

// A message costs the log the same, however many calls wait for it, and each call gets its turn.
func TestManyReceiversCostFewLogEntriesPerMessage(t *testing.T) {
	const callers = 300
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.CreateQueue{Name: "q"})
	// The id of a new session grows with the log.
	logIndex := func() uint64 { return mustPropose(t, peer, &plane.Open{TTL: int64(time.Hour)}).ID }

	got := make(chan uint64, callers)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			m, err := s.queues.receive(t.Context(), QueueAsk{Name: "q", Timeout: time.Minute})
			if err != nil {
				t.Error(err)
			}
			got <- m.Number
		})
	}
	eventually(t, func() bool {
		s.queues.waitingReceivers.mu.Lock()
		defer s.queues.waitingReceivers.mu.Unlock()
		return s.queues.waitingReceivers.byName["q"] != nil &&
			s.queues.waitingReceivers.byName["q"].waiterCount == callers
	})

	before := logIndex()
	for range callers {
		mustPropose(t, peer, &plane.Send{Name: "q", Body: []byte("x")})
	}
	wg.Wait()
	if used := logIndex() - before; used > 4*callers {
		t.Errorf("%d entries for %d messages", used, callers)
	}

	seen := map[uint64]bool{}
	for range callers {
		seen[<-got] = true
	}
	if len(seen) != callers || len(s.queues.waitingReceivers.byName) != 0 {
		t.Errorf("%d messages, %d lines", len(seen), len(s.queues.waitingReceivers.byName))
	}
}

// Calls with the same question share an answer that is newer than each of them.
func TestCoalescedReadsAreNeverStale(t *testing.T) {
	peer := newTestPeer(t)
	coalescer := newReadCoalescer(stateClient{State: peer})
	mustPropose(t, peer, &plane.CreateSemaphore{Name: "s"})

	var wg sync.WaitGroup
	for i := range 200 {
		wg.Go(func() {
			for range 20 {
				result := mustPropose(t, peer, &plane.Signal{Name: "s", Permits: 1})
				reply, err := coalescer.ask(t.Context(), "s", plane.Ask{What: plane.AskSemaphore, Name: "s"})
				if err != nil || int64(reply.Semaphores[0].Permits) < result.Count {
					t.Errorf("%d: %v permits after %d", i, reply.Semaphores, result.Count)
				}
			}
		})
	}

	wg.Wait()
	eventually(t, func() bool {
		coalescer.mu.Lock()
		defer coalescer.mu.Unlock()
		return len(coalescer.latestReads) == 0
	})
}
