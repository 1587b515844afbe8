package control

import (
	"encoding/json"
	"testing"

	"dfs/sched/plane"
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
