package plane

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/osmodel/banker"
	"dfs/osmodel/kv"
)

const daemonSession = 77 // the session of all proposals

func TestExpiredSessionReleasesEverythingItOwns(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	w.mustPropose(&CreateQueue{Name: "q"})
	w.mustPropose(&SetResource{Name: "cpu", Total: 4})
	empty := w.dumpState()

	s := w.openSession("one")
	w.mustPropose(&Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "mine", Lease: s}}}})
	w.mustPropose(&Wait{Name: "s", Session: s, Ask: 1, Permits: 1})
	w.mustPropose(&Wait{Name: "s", Session: s, Ask: 2, Permits: 1})
	w.mustPropose(&Subscribe{Name: "q", Session: s})
	w.mustPropose(&Broadcast{Name: "q", Body: []byte("copy")})
	w.mustPropose(&Send{Name: "q", Body: []byte("work")})
	w.mustPropose(&Receive{Name: "q", Session: s, Own: true})
	w.mustPropose(&Receive{Name: "q", Session: s})
	w.mustPropose(&Register{Name: "p", Session: s, Claim: []Amount{{"cpu", 2}}})
	w.mustPropose(&RequestUnits{Name: "p", Want: []Amount{{"cpu", 1}}})
	if ss, _ := w.view().Session(s); ss.Owned != 6 {
		t.Fatalf("%+v", ss)
	}

	stale := w.alarms[s]
	w.mustPropose(&Renew{Sessions: []uint64{s}})
	w.mustPropose(&Ring{ID: s, Stamp: stale.Stamp})
	if _, err := w.view().Session(s); err != nil {
		t.Fatal("an alarm that was set anew rang: ", err)
	}

	w.fireAlarm(s)
	if w.valueOf("mine") != "-" {
		t.Fatal("its key is left")
	}
	if sem, _ := w.view().Semaphore("s"); sem.Free() != 1 || len(sem.Waiters) != 0 {
		t.Fatalf("%+v", sem)
	}
	q, _ := w.view().Queue("q")
	if q.Ready != 1 || q.InFlight != 0 || q.Bytes != 4 || len(q.Subscribers) != 0 {
		t.Fatalf("%+v", q)
	}
	if b, _ := w.view().Bank(); len(b.Processes) != 0 {
		t.Fatalf("%+v", b)
	}

	r := w.mustPropose(&Receive{Name: "q"})
	w.mustPropose(&Settle{Name: "q", Receipt: r.ID})
	if r := w.mustPropose(&Renew{Sessions: []uint64{s}}); len(r.Gone) != 1 {
		t.Fatalf("%+v", r)
	}
	w.requireRefused(fault.Stale, &Wait{Name: "s", Session: s, Ask: 9, Permits: 1})
	if len(w.alarms) != 0 {
		t.Fatalf("alarms are left: %v", w.alarms)
	}

	// Except for counters, the history and the numbers of the queue, everything is as before.
	if n, before := bytes.Count(w.dumpState(), []byte("\n")), bytes.Count(empty, []byte("\n")); n != before+2 {
		t.Fatalf("%d records, %d before:\n%s", n, before, w.dumpState())
	}
}

func TestKVListsCommitsAndEnforcesLimits(t *testing.T) {
	w := newFixture(t)
	for i := range 5 {
		w.mustPropose(setKeyOp(fmt.Sprintf("k%d", i), "v"))
	}

	es, err := w.view().List("k", "k1", 2)
	if err != nil || len(es) != 2 || es[0].Key != "k2" || es[1].Key != "k3" {
		t.Fatalf("%+v %v", es, err)
	}
	if es, _ := w.view().List("x", "", 2); es != nil {
		t.Fatalf("%+v", es)
	}

	r := w.mustPropose(&Commit{Txn: kv.Txn{
		If: []kv.Condition{{Key: "k0", Field: kv.Version, Number: 1}},
		Then: []kv.Step{
			{Do: kv.Set, Key: "k0", Value: []byte("w")},
			{Do: kv.Delete, Key: "k1"},
			{Do: kv.Get, Key: "k2"},
		},
	}})
	if !r.KV.Held || r.Revision != 6 || len(r.KV.Found) != 3 || r.KV.Found[0].Value != nil ||
		string(r.KV.Found[2].Value) != "v" {
		t.Fatalf("%+v", r.KV)
	}
	events, err := w.view().Since(6, 1)
	if err != nil || len(events) != 2 || !events[1].Deleted || w.change.Topics[0] != TopicKeys {
		t.Fatalf("%+v %v", events, err)
	}

	w.requireRefused(fault.Invalid, setKeyOp("", ""))
	w.requireRefused(fault.Invalid, setKeyOp(string(make([]byte, KeyMax+1)), ""))
	w.requireRefused(fault.TooBig, setKeyOp("k", string(make([]byte, ValueMax+1))))
	w.requireRefused(fault.Stale, &Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "k", Lease: 999}}}})

	big := &Commit{}
	for i := range 3 {
		w.mustPropose(setKeyOp(fmt.Sprint("big", i), string(make([]byte, ValueMax))))
		big.Then = append(big.Then, kv.Step{Do: kv.Get, Key: fmt.Sprint("big", i)})
	}
	w.requireRefused(fault.TooBig, big)
}

func TestKVHistoryIsBounded(t *testing.T) {
	w := newFixture(t)
	for range HistoryMax + 10 {
		w.mustPropose(setKeyOp("k", ""))
	}

	if _, err := w.view().Since(10, 1); !errors.Is(err, fault.Stale) {
		t.Fatal(err)
	}
	es, err := w.view().Since(11, HistoryMax+1)
	if err != nil || len(es) != HistoryMax || es[0].Modified != 11 {
		t.Fatalf("%d, %v", len(es), err)
	}

	c, _ := w.view().counters()
	if c.Events != HistoryMax {
		t.Fatalf("%+v", c)
	}
}

// The model's store in memory gives the same answers as the machine.
func TestKVMatchesModel(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	w := newFixture(t)
	model := kv.NewStore(kv.Options{History: 1 << 20})
	key := func() string { return fmt.Sprint("k", rng.IntN(6)) }
	value := func() []byte { return fmt.Append(nil, rng.IntN(3)) }

	for range 1500 {
		var x kv.Txn
		for range rng.IntN(3) {
			x.If = append(x.If, kv.Condition{
				Key:    key(),
				Field:  kv.Field(rng.IntN(4)),
				Is:     kv.Relation(rng.IntN(4)),
				Number: rng.Uint64N(4),
				Value:  value(),
				Absent: rng.IntN(4) == 0,
			})
		}
		for _, steps := range []*[]kv.Step{&x.Then, &x.Else} {
			for range rng.IntN(4) {
				*steps = append(*steps, kv.Step{Do: kv.Action(rng.IntN(3)), Key: key(), Value: value()})
			}
		}

		want, err := model.Commit(x)
		if err != nil {
			t.Fatal(err)
		}
		want.Events, want.Found = nil, answerEntries(x, want)
		got := w.mustPropose(&Commit{Txn: x})
		if !bytes.Equal(encode(&Result{KV: &want}), encode(&Result{KV: got.KV})) || got.Revision != model.Revision() {
			t.Fatalf("%+v, want %+v", got.KV, want)
		}
	}

	es, err := w.view().List("", "", 100)
	if err != nil || fmt.Sprint(es) != fmt.Sprint(model.List("", "", 100)) {
		t.Fatalf("%v, want %v", es, model.List("", "", 100))
	}

	all, err := w.view().Since(1, 1<<20)
	mine, merr := model.Since(1, 1<<20)
	if err != nil || merr != nil || fmt.Sprint(all) != fmt.Sprint(mine) {
		t.Fatal("the histories differ", err, merr)
	}
}

// panickingOp panics after a write.
type panickingOp struct{ Resume }

func (*panickingOp) apply(m *stateMutator) (Result, error) {
	m.putRaw(key(keyEntry, "half"), nil)
	panic("a bug")
}

func TestPanicStopsPlaneButNotLog(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(setKeyOp("k", "v"))
	opsByNumber = append(opsByNumber, func() Op { return &panickingOp{} })
	defer func() { opsByNumber = opsByNumber[:len(opsByNumber)-1] }()

	w.requireRefused(fault.Closed, &panickingOp{})
	if w.valueOf("half") != "-" || w.valueOf("k") != "v" {
		t.Fatal("what the panic had written is kept")
	}
	if w.change == nil || w.change.Topics[0] != TopicPlane {
		t.Fatal("nobody is told")
	}

	w.requireRefused(fault.Closed, setKeyOp("k", "w"))
	w.index++
	w.seq++
	if rs, err := w.machine.Apply(w.index, []raft.Proposal{{
		Session: 5,
		Seq:     1,
		Low:     1,
		Body:    state.Encode(state.OpenSession{Peer: cluster.PeerID{2}}),
	}}); err != nil {
		t.Fatal("the log stopped: ", err)
	} else if _, err := state.DecodeResult(rs[0]); err != nil {
		t.Fatal("the facts stopped: ", err)
	}

	w.mustPropose(&Resume{})
	w.mustPropose(setKeyOp("k", "w"))
}

// The write of a holder that was paused past the end of its session is refused, whoever holds the semaphore now.
func TestFencingTokenRejectsWriteOfExpiredHolder(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 1, Binary: true})
	paused, other := w.openSession("paused"), w.openSession("other")
	fencedWrite := func(token uint64, v string) *Commit {
		c := setKeyOp("file", v)
		c.Fences = []Fence{{"s", token}}
		return c
	}

	first := w.mustPropose(&Wait{Name: "s", Session: paused, Ask: 1, Permits: 1})
	if r := w.mustPropose(fencedWrite(first.ID, "first")); !r.KV.Held {
		t.Fatal("the holder is fenced off")
	}
	if r := w.mustPropose(&Wait{Name: "s", Session: other, Ask: 1, Permits: 1}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	w.fireAlarm(paused)
	second := w.mustPropose(&Wait{Name: "s", Session: other, Ask: 1, Permits: 1})
	if second.Outcome != Done || second.ID <= first.ID {
		t.Fatalf("%+v after %+v", second, first)
	}
	if r := w.mustPropose(fencedWrite(second.ID, "second")); !r.KV.Held {
		t.Fatal("the new holder is fenced off")
	}
	if r := w.mustPropose(fencedWrite(first.ID, "late")); r.KV.Held || w.valueOf("file") != "second" {
		t.Fatal("a late write counted")
	}
	w.requireRefused(fault.Stale, &Signal{Name: "s", Token: first.ID})
	w.requireRefused(fault.Stale, &Wait{Name: "s", Session: paused, Ask: 2, Permits: 1})
}

// A wait that arrives after it was cancelled is refused.
func TestWaitArrivingAfterItsCancelIsRefused(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	s := w.openSession("")
	if r := w.mustPropose(&CancelWait{Name: "s", Session: s, Ask: 7}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	w.requireRefused(fault.Stale, &Wait{Name: "s", Session: s, Ask: 7, Permits: 1})
	r := w.mustPropose(&Wait{Name: "s", Session: s, Ask: 8, Permits: 1})
	if again := w.mustPropose(&Wait{Name: "s", Session: s, Ask: 8, Permits: 1}); again.ID != r.ID {
		t.Fatal("a repeated wait is another one")
	}
}

func TestSemaphoreServesWaitersInOrder(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 3})
	s := w.openSession("")
	first := w.mustPropose(&Wait{Name: "s", Session: s, Ask: 1, Permits: 2})
	for ask, n := range map[uint64]uint64{2: 3} {
		w.mustPropose(&Wait{Name: "s", Session: s, Ask: ask, Permits: n})
	}
	if r := w.mustPropose(&Wait{Name: "s", Session: s, Ask: 3, Permits: 1}); r.Outcome != Waits {
		t.Fatal("one that needs little overtakes")
	}

	w.mustPropose(&Signal{Name: "s", Token: first.ID})
	sem, _ := w.view().Semaphore("s")
	if len(sem.Holders) != 1 || sem.Holders[0].Ask != 2 || len(sem.Waiters) != 1 {
		t.Fatalf("%+v", sem)
	}
	w.mustPropose(&Signal{Name: "s", Permits: 1}) // one more permit
	if sem, _ = w.view().Semaphore("s"); len(sem.Holders) != 2 || sem.Free() != 0 {
		t.Fatalf("%+v", sem)
	}
}

// The matrix algorithm of the model, on full matrices, gives the same result as the sparse one here.
func TestDeadlockGraphMatchesMatrixAlgorithm(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	found := 0
	for range 500 {
		g := NewGraph()
		free := make([]int64, 3)
		for r := range free {
			free[r] = rng.Int64N(2)
			g.Resource(fmt.Sprint("r", r), free[r])
		}

		holders := make([]banker.Holder, 5)
		for p := range holders {
			h := &holders[p]
			h.ID = fmt.Sprint("p", p)
			for r := range free {
				h.Allocated, h.Request = append(h.Allocated, rng.Int64N(2)), append(h.Request,
					rng.Int64N(3)*rng.Int64N(2))
				if h.Allocated[r] > 0 {
					g.Holds(h.ID, fmt.Sprint("r", r), h.Allocated[r], uint64(p))
				}
				if h.Request[r] > 0 {
					g.Wants(h.ID, fmt.Sprint("r", r), h.Request[r], uint64(p))
				}
			}
		}

		want, _ := banker.Detect(free, holders)
		stuck, _ := g.findStuck()
		got := g.namesOf(stuck)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}

		d := g.Check()
		for _, p := range d.Deadlocked {
			if !slices.Contains(want, p) {
				t.Fatalf("%s is not deadlocked: %+v", p, d)
			}
		}
		if len(d.Deadlocked) > 0 {
			found++
			if len(d.Victims) == 0 || len(d.Cycles) == 0 {
				t.Fatalf("%+v", d)
			}
		}
	}

	if found == 0 {
		t.Fatal("nothing was ever deadlocked")
	}
}
