package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link/linktest"
)

func newTestPeer(t testing.TB) *linktest.Peer { return linktest.New(t).Peer("host-a") }

// startService runs a Service on a peer until the test ends.
func startService(t *testing.T, peer *linktest.Peer) *Service {
	s := New(peer, nil)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return s
}

func must[D any](t *testing.T) func(D, error) D {
	t.Helper()
	return func(d D, err error) D {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
}

func mustPropose(t *testing.T, peer *linktest.Peer, op plane.Op) plane.Result {
	t.Helper()
	return must[plane.Result](t)(peer.Propose(t.Context(), op))
}

// A hundred clients of one semaphore never hold more than its permits, and each gets its turns.
func TestSemaphoreNeverExceedsPermitsUnderContention(t *testing.T) {
	const permits, turns = 3, 4
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.CreateSemaphore{Name: "s", Permits: permits})

	var holding, maxHolding, newestToken atomic.Int64
	var wg sync.WaitGroup
	for i := range 100 {
		hold := Hold{TTL: time.Hour, Owner: fmt.Sprint("client ", i)}
		wg.Go(func() {
			for range turns {
				grant, err := s.semaphores.wait(t.Context(), SemaphoreAsk{Name: "s", Hold: hold, Timeout: time.Minute})
				if err != nil {
					t.Error(err)
					return
				}
				holders := holding.Add(1)
				maxHolding.Store(max(maxHolding.Load(), holders))
				if holders > permits {
					t.Errorf("%d hold %d permits", holders, permits)
				}
				newestToken.Store(max(newestToken.Load(), int64(grant.Token)))
				holding.Add(-1)
				if _, err := peer.Propose(t.Context(), &plane.Signal{Name: "s", Token: grant.Token}); err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	info := must[SemaphoreInfo](t)(s.semaphores.info(t.Context(), SemaphoreAsk{Name: "s"}))
	if info.Free != permits || len(info.Waiters) > 0 || maxHolding.Load() < 1 {
		t.Fatalf("%+v", info)
	}
}

// A client that gives up waiting holds nothing afterwards, whatever made it give up.
func TestAbandonedWaitHoldsNoPermit(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.CreateSemaphore{Name: "s", Permits: 1})
	first := must[Grant](t)(s.semaphores.wait(t.Context(), SemaphoreAsk{Name: "s", Hold: Hold{TTL: time.Hour}}))

	ctx, cancel := context.WithCancel(t.Context())
	waitErr := make(chan error)
	go func() {
		_, err := s.semaphores.wait(ctx, SemaphoreAsk{Name: "s", Hold: Hold{PID: os.Getpid()}})
		waitErr <- err
	}()
	countWaiters := func() int {
		info, _ := s.semaphores.info(t.Context(), SemaphoreAsk{Name: "s"})
		return len(info.Waiters)
	}
	eventually(t, func() bool { return countWaiters() == 1 })

	cancel()
	if err := <-waitErr; !errors.Is(err, fault.Canceled) {
		t.Fatal(err)
	}
	if countWaiters() != 0 {
		t.Fatal("a client that has gone still waits")
	}

	if _, err := s.semaphores.wait(t.Context(), SemaphoreAsk{
		Name:    "s",
		Hold:    Hold{PID: os.Getpid()},
		Timeout: time.Millisecond,
	}); !errors.Is(err, fault.Timeout) {
		t.Fatal(err)
	}

	mustPropose(t, peer, &plane.Signal{Name: "s", Token: first.Token})
	peer.LoseAnswers(2) // the op is carried out, its answer is lost, and it is repeated
	grant := must[Grant](t)(s.semaphores.wait(t.Context(), SemaphoreAsk{Name: "s", Hold: Hold{PID: os.Getpid()}}))
	info, _ := s.semaphores.info(t.Context(), SemaphoreAsk{Name: "s"})
	if len(info.Holders) != 1 || info.Holders[0].Token != grant.Token {
		t.Fatalf("%+v, granted %d", info, grant.Token)
	}
}

// The grants of a process are given back when it ends, also by a sidecar that was started after the grant.
func TestGrantsEndWithTheirProcess(t *testing.T) {
	peer := newTestPeer(t)
	s := New(peer, nil) // it does not run: this sidecar has died
	mustPropose(t, peer, &plane.CreateSemaphore{Name: "s", Permits: 1})
	child := exec.Command("sleep", "60")
	if err := child.Start(); err != nil {
		t.Skip("no sleep here: ", err)
	}
	must[Grant](t)(s.semaphores.wait(t.Context(), SemaphoreAsk{Name: "s", Hold: Hold{PID: child.Process.Pid}}))

	restarted := startService(t, peer)
	eventually(t, func() bool {
		restarted.sessions.mu.Lock()
		defer restarted.sessions.mu.Unlock()
		return len(restarted.sessions.sessionsByHome) == 1
	})
	info, _ := restarted.semaphores.info(t.Context(), SemaphoreAsk{Name: "s"})
	if len(info.Holders) != 1 || info.Holders[0].Process != fmt.Sprintf("host-a/%d", child.Process.Pid) {
		t.Fatalf("%+v", info)
	}

	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = child.Wait() // an error: it was killed
	if grant, err := restarted.semaphores.wait(t.Context(), SemaphoreAsk{
		Name:    "s",
		Hold:    Hold{TTL: time.Hour},
		Timeout: 30 * time.Second,
	}); err != nil {
		t.Fatal(grant, err)
	}
}

// If a receiver dies before it acknowledged a message, the message goes to another receiver at once.
func TestMessageOfCrashedReceiverIsRedelivered(t *testing.T) {
	peer := newTestPeer(t)
	s := startService(t, peer)
	mustPropose(t, peer, &plane.CreateQueue{Name: "q"})
	mustPropose(t, peer, &plane.Send{Name: "q", Body: []byte("work")})
	child := exec.Command("sleep", "60")
	if err := child.Start(); err != nil {
		t.Skip("no sleep here: ", err)
	}

	first := must[Message](t)(s.queues.receive(t.Context(), QueueAsk{Name: "q", Hold: &Hold{PID: child.Process.Pid}}))
	_ = child.Process.Kill()
	_ = child.Wait()

	second := must[Message](t)(s.queues.receive(t.Context(), QueueAsk{Name: "q", Timeout: 30 * time.Second}))
	if second.Value != "work" || second.Number != first.Number || second.Tries != 2 || second.Receipt <= first.Receipt {
		t.Fatalf("%+v, first %+v", second, first)
	}
	if _, err := peer.Propose(t.Context(), &plane.Settle{Name: "q", Receipt: first.Receipt}); !errors.Is(err,
		fault.Stale) {
		t.Fatal("the late acknowledgement counted: ", err)
	}
}

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	timeout := time.After(30 * time.Second)
	for !condition() {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatal("it did not happen within 30 s")
		}
	}
}
