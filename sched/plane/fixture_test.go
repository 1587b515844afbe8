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
	f := &planeFixture{kv: mem.New(), alarms: map[uint64]Alarm{}}
	f.t, _ = t.(*testing.T)
	m, err := state.New(f.kv, state.Options{Parts: map[byte]state.SubStateMachine{state.TagPlane: Part{}}})
	if err != nil {
		t.Fatal(err)
	}

	f.machine = m
	m.Subscribe(f)

	f.seq++
	f.index++
	if _, err := m.Apply(f.index, []raft.Proposal{{
		Session: daemonSession,
		Seq:     f.seq,
		Low:     1,
		Body:    state.Encode(state.OpenSession{Peer: cluster.PeerID{1}}),
	}}); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *planeFixture) Applied(entry state.AppliedEntry) {
	f.change = nil
	for _, c := range entry.Changes {
		if change, ok := c.What.(*Change); ok {
			f.change = change
			for _, alarm := range change.Armed {
				f.alarms[alarm.ID] = alarm
			}
			for _, id := range change.Disarmed {
				delete(f.alarms, id)
			}
		}
	}
}

func (f *planeFixture) Reset(uint64) {}

// proposeBody proposes a body.
func (f *planeFixture) proposeBody(body []byte) (Result, error) {
	f.seq++
	f.index++
	results, err := f.machine.Apply(f.index, []raft.Proposal{{
		Session: daemonSession,
		Seq:     f.seq,
		Low:     f.seq,
		Time:    int64(f.index)*1000 + int64(f.clockAhead),
		Body:    body,
	}})
	if err != nil {
		panic(fmt.Sprintf("the replica stops: %v", err))
	}
	return ResultOf(results[0])
}

func (f *planeFixture) propose(op Op) (Result, error) { return f.proposeBody(Encode(op)) }

func (f *planeFixture) mustPropose(op Op) Result {
	f.t.Helper()
	r, err := f.propose(op)
	if err != nil {
		f.t.Fatalf("%s: %v", opName(op), err)
	}
	return r
}

func (f *planeFixture) requireRefused(kind fault.Kind, op Op) {
	f.t.Helper()
	if r, err := f.propose(op); !errors.Is(err, kind) {
		f.t.Fatalf("%s: %+v, %v; want %v", opName(op), r, err, kind)
	}
}

func (f *planeFixture) openSession(owner string) uint64 {
	f.t.Helper()
	return f.mustPropose(&Open{TTL: nanos(time.Minute), Owner: owner}).ID
}

// fireAlarm proposes the op that an expired alarm causes.
func (f *planeFixture) fireAlarm(id uint64) {
	f.t.Helper()
	a, ok := f.alarms[id]
	if !ok {
		f.t.Fatalf("no alarm %d", id)
	}
	f.mustPropose(&Ring{ID: id, Stamp: a.Stamp})
}

func (f *planeFixture) view() View {
	r, _ := f.machine.At(0)
	if f.t != nil {
		f.t.Cleanup(r.Close)
	}
	return NewView(r)
}

func setKeyOp(k, v string) *Commit {
	return &Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: k, Value: []byte(v)}}}}
}

func (f *planeFixture) valueOf(k string) string {
	f.t.Helper()
	e, ok, err := f.view().Get(k)
	if err != nil {
		f.t.Fatal(err)
	}
	if !ok {
		return "-"
	}
	return string(e.Value)
}

// dumpState returns the whole state of the plane.
func (f *planeFixture) dumpState() []byte {
	var b []byte
	r, _ := f.machine.At(0)
	defer r.Close()
	if err := r.Scan([]byte{state.TagPlane}, nil, func(k, v []byte) bool {
		b = fmt.Appendf(b, "%x=%x\n", k, v)
		return true
	}); err != nil {
		panic(err)
	}
	return b
}

func (f *planeFixture) countBroadcastCopies(queue string, session uint64) (int, error) {
	return f.countRecords(key(keyMessage, queue, nameTerminator, session)), nil
}

func (f *planeFixture) countRecords(prefix []byte) (n int) {
	r, _ := f.machine.At(0)
	defer r.Close()
	if err := r.Scan(prefix, nil, func(_, _ []byte) bool { n++; return true }); err != nil {
		panic(err)
	}
	return n
}
