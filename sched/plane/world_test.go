package plane

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/osmodel/kv"
)

// world is the machine behind a log with one proposal in each entry.
type world struct {
	t      *testing.T
	m      *state.Machine
	kv     *mem.Store
	index  uint64
	seq    uint64
	change *Change // of the last op; nil if it changed nothing
	alarms map[uint64]Alarm
	ahead  time.Duration // of the proposer's clock
}

func newWorld(t testing.TB) *world {
	w := &world{kv: mem.New(), alarms: map[uint64]Alarm{}}
	w.t, _ = t.(*testing.T)
	m, err := state.New(w.kv, state.Options{Parts: map[byte]state.SubStateMachine{state.TagPlane: Part{}}})
	if err != nil {
		t.Fatal(err)
	}
	w.m = m
	m.Subscribe(w)
	w.seq++
	w.index++
	if _, err := m.Apply(w.index, []raft.Proposal{{Session: daemon, Seq: w.seq, Low: 1,
		Body: state.Encode(state.OpenSession{Peer: cluster.PeerID{1}})}}); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) Applied(a state.AppliedEntry) {
	w.change = nil
	for _, c := range a.Changes {
		if ch, ok := c.What.(*Change); ok {
			w.change = ch
			for _, x := range ch.Armed {
				w.alarms[x.ID] = x
			}
			for _, id := range ch.Disarmed {
				delete(w.alarms, id)
			}
		}
	}
}

func (w *world) Reset(uint64) {}

// raw proposes a body.
func (w *world) raw(body []byte) (Result, error) {
	w.seq++
	w.index++
	rs, err := w.m.Apply(w.index, []raft.Proposal{{Session: daemon, Seq: w.seq, Low: w.seq,
		Time: int64(w.index)*1000 + int64(w.ahead), Body: body}})
	if err != nil {
		panic(fmt.Sprintf("the replica stops: %v", err))
	}
	return ResultOf(rs[0])
}

func (w *world) do(op Op) (Result, error) { return w.raw(Encode(op)) }

func (w *world) ok(op Op) Result {
	w.t.Helper()
	r, err := w.do(op)
	if err != nil {
		w.t.Fatalf("%s: %v", opName(op), err)
	}
	return r
}

func (w *world) fails(kind fault.Kind, op Op) {
	w.t.Helper()
	if r, err := w.do(op); !errors.Is(err, kind) {
		w.t.Fatalf("%s: %+v, %v; want %v", opName(op), r, err, kind)
	}
}

func (w *world) session(owner string) uint64 {
	w.t.Helper()
	return w.ok(&Open{TTL: nanos(time.Minute), Owner: owner}).ID
}

// ring lets the time of an alarm end.
func (w *world) ring(id uint64) {
	w.t.Helper()
	a, ok := w.alarms[id]
	if !ok {
		w.t.Fatalf("no alarm %d", id)
	}
	w.ok(&Ring{ID: id, Stamp: a.Stamp})
}

func (w *world) view() View {
	r, _ := w.m.At(0)
	if w.t != nil {
		w.t.Cleanup(r.Close)
	}
	return NewView(r)
}

func set(k, v string) *Commit {
	return &Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: k, Value: []byte(v)}}}}
}

func (w *world) get(k string) string {
	w.t.Helper()
	e, ok, err := w.view().Get(k)
	if err != nil {
		w.t.Fatal(err)
	}
	if !ok {
		return "-"
	}
	return string(e.Value)
}

// dump returns the whole state of the plane.
func (w *world) dump() []byte {
	var b []byte
	r, _ := w.m.At(0)
	defer r.Close()
	if err := r.Scan([]byte{state.TagPlane}, nil, func(k, v []byte) bool {
		b = fmt.Appendf(b, "%x=%x\n", k, v)
		return true
	}); err != nil {
		panic(err)
	}
	return b
}

func (w *world) copies(queue string, session uint64) (int, error) {
	return w.count(key(keyMessage, queue, nameTerminator, session)), nil
}

func (w *world) count(prefix []byte) (n int) {
	r, _ := w.m.At(0)
	defer r.Close()
	if err := r.Scan(prefix, nil, func(_, _ []byte) bool { n++; return true }); err != nil {
		panic(err)
	}
	return n
}
