package control

import (
	"encoding/json"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

func TestHostTracksGrantsAndLostCalls(t *testing.T) {
	peer := linktest.New(t).Peer("host-a")
	for _, op := range []plane.Op{
		&plane.CreateSemaphore{Name: "s", Permits: 1}, &plane.CreateQueue{Name: "q", MessagesMax: 5},
	} {
		if _, err := peer.Propose(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	host := New(peer, nil).NewHost(worker.Job{ID: "1.2"})
	defer host.Close()

	call := func(name, args string, wantHolds, wantLost bool) []byte {
		t.Helper()
		answer, err := host.Call(t.Context(), name, []byte(args))
		if (err != nil) != wantLost || host.HoldsGrants() != wantHolds || host.LostCall() != wantLost {
			t.Fatalf("%s: %v; holds grants: %v, lost the call: %v", name, err, host.HoldsGrants(), host.LostCall())
		}
		return answer
	}
	call("sem.wait", `{"name": "s", "count": 1}`, true, false)
	call("sem.signal", `{"name": "s"}`, false, false)
	call("queue.send", `{"queue": "q", "message": "m"}`, false, false)
	message := call("queue.receive", `{"queue": "q"}`, true, false)
	if kept, _ := host.ConfirmGrants(t.Context()); kept {
		t.Error("a message is confirmed, although it may have become visible again")
	}
	call("queue.ack", `{"queue": "q", `+string(message[1:]), false, false)

	peer.Cut(true)
	call("kv.set", `{"key": "k", "value": 1}`, false, true)
	peer.Cut(false)
	call("kv.set", `{"key": "k", "value": 1}`, false, false)
}

func TestNetworkedTaskCountsAsHolderOfGateGrants(t *testing.T) {
	for _, fields := range []map[string]any{{}, {"process": "ann"}, {"hold": json.Number("30")}} {
		service := New(linktest.New(t).Peer("host-a"), nil)
		job := worker.Job{ID: "1.2"}
		offline := service.NewHost(job)
		job.Task.Network = true
		online := service.NewHost(job)
		if online.HoldsGrants() {
			t.Error("a task holds grants before any client has asked for one")
		}

		request := &jsonRequestFieldReader{values: fields, conn: newClientSessionTable(service).newConnState("a", "b")}
		if _, err := request.hold(t.Context(), request.caller()); err != nil {
			t.Fatal(err)
		}
		later := service.NewHost(job)
		if !online.HoldsGrants() || offline.HoldsGrants() || later.HoldsGrants() {
			t.Errorf("%v: holds grants with a network: %v, without: %v, after a later start: %v", fields,
				online.HoldsGrants(), offline.HoldsGrants(), later.HoldsGrants())
		}
	}
}

func TestPermitsOutlastOnlyAHandover(t *testing.T) {
	for _, c := range []struct {
		name       string
		inHandover bool
		outage     time.Duration
		wantKept   bool
	}{
		{"handover", true, worker.HandoverMax, true},
		{"handover that takes too long", true, 2 * worker.HandoverMax, false},
		{"outage after a handover", false, 2 * sessionTTL, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				cluster := linktest.New(t)
				go cluster.RunAlarms(t.Context())
				peer := cluster.Peer("host-a")
				mustPropose(t, peer, &plane.CreateSemaphore{Name: "s", Permits: 1})
				service := startService(t, peer)
				host := service.NewHost(worker.Job{ID: "1.2"})
				must[json.RawMessage](t)(host.Call(t.Context(), "sem.wait", []byte(`{"name": "s"}`)))

				service.BeginHandover(t.Context())
				if !c.inHandover {
					service.EndHandover()
					time.Sleep(2 * renewInterval)
				}
				peer.Cut(true)
				time.Sleep(c.outage)
				peer.Cut(false)

				if kept, err := host.ConfirmGrants(t.Context()); kept != c.wantKept || err != nil {
					t.Errorf("the permit is confirmed: %v, %v", kept, err)
				}
				info := must[SemaphoreInfo](t)(service.semaphores.info(t.Context(), SemaphoreAsk{Name: "s"}))
				if isHeld := len(info.Holders) == 1; isHeld != c.wantKept {
					t.Errorf("the permit is held: %v", isHeld)
				}
			})
		})
	}
}

func TestSessionsAreRenewedWhileCallsAreHeld(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		cluster := linktest.New(t)
		go cluster.RunAlarms(t.Context())
		calls := &link.Holdable{Daemon: cluster.Peer("host-a")}
		service := New(calls, nil)
		go service.sessions.run(t.Context())
		session, _, err := service.sessions.sessionFor(t.Context(), Hold{PID: os.Getpid()})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		release := calls.Hold(t.Context())
		time.Sleep(worker.HandoverMax)
		release()

		if res, err := service.sessions.renew(t.Context(), []uint64{session}); err != nil || len(res.Gone) > 0 {
			t.Errorf("the renewal gives %v, and the ended sessions %v", err, res.Gone)
		}
	})
}
