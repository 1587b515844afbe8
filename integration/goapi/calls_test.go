package goapi

import (
	"context"
	"net/http"
	"reflect"
	"testing"
	"time"

	"dfs/cluster/vault"
	"dfs/net/localrpc"
	"dfs/sched/control"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
	"dfs/sched/plane/link/linktest"
	"dfs/sched/worker"
)

// Release 0.2.0 gave a gate its lock like this.
var _ = control.Gate{Lock: vault.Key(vault.NewKey())}

// firstLog is link.Log as release 0.1.0 declared it.
type firstLog interface {
	Propose(ctx context.Context, op plane.Op) (plane.Result, error)
	Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error)
	Follow(ctx context.Context, fn func(topics []string)) error
	ProposeAt(ctx context.Context, peer string, op *plane.Commit) (plane.Result, error)
	AskAt(ctx context.Context, peer string, a plane.Ask) (plane.Reply, error)
	Tell(ctx context.Context, w plane.Worker) error
	Relay(ctx context.Context, peer, verb string, ask []byte) ([]byte, error)
	Self() string
}

// serve serves h on a socket in data until the test ends.
func serve(t *testing.T, data, name string, h http.Handler) {
	l, err := localrpc.Listen(data, name)
	must(t, err)
	s := &http.Server{Handler: h}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
}

// A Service works on the interface of either release, also if the value has no method of the other one.
func TestReleasedCallsOfNewStillWork(t *testing.T) {
	for name, call := range map[string]func(*link.Remote) *control.Service{
		"Dial": func(r *link.Remote) *control.Service { return control.New(r, nil) },
		"Log": func(r *link.Remote) *control.Service {
			var log link.Log = struct{ firstLog }{r}
			return control.New(log, nil)
		},
		"Daemon": func(r *link.Remote) *control.Service {
			var daemon link.Daemon = struct{ link.Daemon }{r}
			return control.New(daemon, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			mux := http.NewServeMux()
			serve(t, data, link.SocketName, link.Serve(linktest.New(t).Peer("host-a")))
			call(link.Dial(data)).Register(mux)
			serve(t, data, control.SocketName, mux)

			client := control.NewClient(data)
			set := control.KVTxn{Then: []control.KVStep{{Do: "set", Key: "k", Value: []byte("v")}}}
			must(t, client.Ask(t.Context(), "kv/txn", set, new(any)))
			var got control.Entries
			must(t, client.Ask(t.Context(), "kv/get", control.KVAsk{Key: "k"}, &got))
			if len(got.Entries) != 1 || !reflect.DeepEqual(got.Entries[0].Text, control.TextOf([]byte("v"))) {
				t.Errorf("the key is %+v", got.Entries)
			}
		})
	}
}

// capacityRecorder is a Daemon that keeps the last report.
type capacityRecorder struct {
	link.Daemon
	reports chan plane.Report
}

func (h capacityRecorder) ReportCapacity(_ context.Context, r plane.Report) error {
	h.reports <- r
	return nil
}

func TestTellReportsCapacity(t *testing.T) {
	data := t.TempDir()
	daemon := capacityRecorder{reports: make(chan plane.Report, 1)}
	serve(t, data, link.SocketName, link.Serve(daemon))
	must(t, link.Dial(data).Tell(t.Context(),
		plane.Worker{Peer: "a", Here: true, Slots: 1, Room: 2, Busy: 3, Memory: 4, Runtimes: 5, Gate: "a:1"}))
	want := plane.Report{
		Peer:      "a",
		Available: true,
		Slots:     1,
		Capacity:  2,
		OtherLoad: 3,
		Memory:    4,
		Runtimes:  5,
		Gate:      "a:1",
	}
	if got := <-daemon.reports; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestHostSavesCheckpointsWithKeep(t *testing.T) {
	var saved string
	job := worker.Job{Keep: func(_ context.Context, state []byte) error {
		saved = string(state)
		return nil
	}}
	host := control.New(linktest.New(t).Peer("host-a"), nil).NewHost(job)
	defer host.Close()
	if _, err := host.Call(t.Context(), "checkpoint", []byte(`{"state":7}`)); err != nil || saved != "7" {
		t.Errorf("saved %q, %v", saved, err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
