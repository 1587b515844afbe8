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

// planeFixture is the plane's state machine behind a log with one proposal in each entry.
type planeFixture struct {
	t          *testing.T
	machine    *state.Machine
	kv         *mem.Store
	index      uint64
	seq        uint64
	change     *Change // of the last op; nil if it changed nothing
	alarms     map[uint64]Alarm
	clockAhead time.Duration // of the proposer's clock
}

func newFixture(t testing.TB) *planeFixture {
	w := &planeFixture{kv: mem.New(), alarms: map[uint64]Alarm{}}
	w.t, _ = t.(*testing.T)
	m, err := state.New(w.kv, state.Options{Parts: map[byte]state.SubStateMachine{state.TagPlane: Part{}}})
	if err != nil {
		t.Fatal(err)
	}

	w.machine = m
	m.Subscribe(w)

	w.seq++
	w.index++
	if _, err := m.Apply(w.index, []raft.Proposal{{
		Session: daemonSession,
		Seq:     w.seq,
		Low:     1,
		Body:    state.Encode(state.OpenSession{Peer: cluster.PeerID{1}}),
	}}); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *planeFixture) Applied(a state.AppliedEntry) {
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

func (w *planeFixture) Reset(uint64) {}

// proposeBody proposes a body.
func (w *planeFixture) proposeBody(body []byte) (Result, error) {
	w.seq++
	w.index++
	rs, err := w.machine.Apply(w.index, []raft.Proposal{{
		Session: daemonSession,
		Seq:     w.seq,
		Low:     w.seq,
		Time:    int64(w.index)*1000 + int64(w.clockAhead),
		Body:    body,
	}})
	if err != nil {
		panic(fmt.Sprintf("the replica stops: %v", err))
	}
	return ResultOf(rs[0])
}

func (w *planeFixture) propose(op Op) (Result, error) { return w.proposeBody(Encode(op)) }

func (w *planeFixture) mustPropose(op Op) Result {
	w.t.Helper()
	r, err := w.propose(op)
	if err != nil {
		w.t.Fatalf("%s: %v", opName(op), err)
	}
	return r
}

func (w *planeFixture) requireRefused(kind fault.Kind, op Op) {
	w.t.Helper()
	if r, err := w.propose(op); !errors.Is(err, kind) {
		w.t.Fatalf("%s: %+v, %v; want %v", opName(op), r, err, kind)
	}
}

func (w *planeFixture) openSession(owner string) uint64 {
	w.t.Helper()
	return w.mustPropose(&Open{TTL: nanos(time.Minute), Owner: owner}).ID
}

// fireAlarm proposes the op that an expired alarm causes.
func (w *planeFixture) fireAlarm(id uint64) {
	w.t.Helper()
	a, ok := w.alarms[id]
	if !ok {
		w.t.Fatalf("no alarm %d", id)
	}
	w.mustPropose(&Ring{ID: id, Stamp: a.Stamp})
}

func (w *planeFixture) view() View {
	r, _ := w.machine.At(0)
	if w.t != nil {
		w.t.Cleanup(r.Close)
	}
	return NewView(r)
}

func setKeyOp(k, v string) *Commit {
	return &Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: k, Value: []byte(v)}}}}
}

func (w *planeFixture) valueOf(k string) string {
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

// dumpState returns the whole state of the plane.
func (w *planeFixture) dumpState() []byte {
	var b []byte
	r, _ := w.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{state.TagPlane}, nil, func(k, v []byte) bool {
		b = fmt.Appendf(b, "%x=%x\n", k, v)
		return true
	}); err != nil {
		panic(err)
	}
	return b
}

func (w *planeFixture) countBroadcastCopies(queue string, session uint64) (int, error) {
	return w.countRecords(key(keyMessage, queue, nameTerminator, session)), nil
}

func (w *planeFixture) countRecords(prefix []byte) (n int) {
	r, _ := w.machine.At(0)
	defer r.Close()
	if err := r.Scan(prefix, nil, func(_, _ []byte) bool { n++; return true }); err != nil {
		panic(err)
	}
	return n
}
