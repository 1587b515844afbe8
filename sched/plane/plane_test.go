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
	f := newFixture(t)
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	f.mustPropose(&CreateQueue{Name: "q"})
	f.mustPropose(&SetResource{Name: "cpu", Total: 4})
	initialState := f.dumpState()

	session := f.openSession("one")
	f.mustPropose(&Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "mine", Lease: session}}}})
	f.mustPropose(&Wait{Name: "s", Session: session, Ask: 1, Permits: 1})
	f.mustPropose(&Wait{Name: "s", Session: session, Ask: 2, Permits: 1})
	f.mustPropose(&Subscribe{Name: "q", Session: session})
	f.mustPropose(&Broadcast{Name: "q", Body: []byte("copy")})
	f.mustPropose(&Send{Name: "q", Body: []byte("work")})
	f.mustPropose(&Receive{Name: "q", Session: session, Own: true})
	f.mustPropose(&Receive{Name: "q", Session: session})
	f.mustPropose(&Register{Name: "p", Session: session, Claim: []Amount{{"cpu", 2}}})
	f.mustPropose(&RequestUnits{Name: "p", Want: []Amount{{"cpu", 1}}})
	if record, _ := f.view().Session(session); record.Owned != 6 {
		t.Fatalf("%+v", record)
	}

	staleAlarm := f.alarms[session]
	f.mustPropose(&Renew{Sessions: []uint64{session}})
	f.mustPropose(&Ring{ID: session, Stamp: staleAlarm.Stamp})
	if _, err := f.view().Session(session); err != nil {
		t.Fatal("an alarm that was set anew rang: ", err)
	}

	f.fireAlarm(session)
	if f.valueOf("mine") != "-" {
		t.Fatal("its key is left")
	}
	if sem, _ := f.view().Semaphore("s"); sem.Free() != 1 || len(sem.Waiters) != 0 {
		t.Fatalf("%+v", sem)
	}
	queue, _ := f.view().Queue("q")
	if queue.Ready != 1 || queue.InFlight != 0 || queue.Bytes != 4 || len(queue.Subscribers) != 0 {
		t.Fatalf("%+v", queue)
	}
	if bank, _ := f.view().Bank(); len(bank.Processes) != 0 {
		t.Fatalf("%+v", bank)
	}

	r := f.mustPropose(&Receive{Name: "q"})
	f.mustPropose(&Settle{Name: "q", Receipt: r.ID})
	if r := f.mustPropose(&Renew{Sessions: []uint64{session}}); len(r.Gone) != 1 {
		t.Fatalf("%+v", r)
	}
	f.requireRefused(fault.Stale, &Wait{Name: "s", Session: session, Ask: 9, Permits: 1})
	if len(f.alarms) != 0 {
		t.Fatalf("alarms are left: %v", f.alarms)
	}

	// Except for counters, the history and the numbers of the queue, everything is as before.
	if n, before := bytes.Count(f.dumpState(), []byte("\n")), bytes.Count(initialState, []byte("\n")); n != before+2 {
		t.Fatalf("%d records, %d before:\n%s", n, before, f.dumpState())
	}
}

func TestKVListsCommitsAndEnforcesLimits(t *testing.T) {
	f := newFixture(t)
	for i := range 5 {
		f.mustPropose(setKeyOp(fmt.Sprintf("k%d", i), "v"))
	}

	entries, err := f.view().List("k", "k1", 2)
	if err != nil || len(entries) != 2 || entries[0].Key != "k2" || entries[1].Key != "k3" {
		t.Fatalf("%+v %v", entries, err)
	}
	if entries, _ := f.view().List("x", "", 2); entries != nil {
		t.Fatalf("%+v", entries)
	}

	r := f.mustPropose(&Commit{Txn: kv.Txn{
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
	events, err := f.view().Since(6, 1)
	if err != nil || len(events) != 2 || !events[1].Deleted || f.change.Topics[0] != TopicKeys {
		t.Fatalf("%+v %v", events, err)
	}

	f.requireRefused(fault.Invalid, setKeyOp("", ""))
	f.requireRefused(fault.Invalid, setKeyOp(string(make([]byte, KeyMax+1)), ""))
	f.requireRefused(fault.TooBig, setKeyOp("k", string(make([]byte, ValueMax+1))))
	f.requireRefused(fault.Stale, &Commit{Txn: kv.Txn{Then: []kv.Step{{Do: kv.Set, Key: "k", Lease: 999}}}})

	bigTxn := &Commit{}
	for i := range 3 {
		f.mustPropose(setKeyOp(fmt.Sprint("big", i), string(make([]byte, ValueMax))))
		bigTxn.Then = append(bigTxn.Then, kv.Step{Do: kv.Get, Key: fmt.Sprint("big", i)})
	}
	f.requireRefused(fault.TooBig, bigTxn)
}

func TestKVHistoryIsBounded(t *testing.T) {
	f := newFixture(t)
	for range HistoryMax + 10 {
		f.mustPropose(setKeyOp("k", ""))
	}

	if _, err := f.view().Since(10, 1); !errors.Is(err, fault.Stale) {
		t.Fatal(err)
	}
	events, err := f.view().Since(11, HistoryMax+1)
	if err != nil || len(events) != HistoryMax || events[0].Modified != 11 {
		t.Fatalf("%d, %v", len(events), err)
	}

	counters, _ := f.view().counters()
	if counters.Events != HistoryMax {
		t.Fatalf("%+v", counters)
	}
}

// The model's store in memory gives the same answers as the machine.
func TestKVMatchesModel(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	f := newFixture(t)
	model := kv.NewStore(kv.Options{History: 1 << 20})
	randomKey := func() string { return fmt.Sprint("k", rng.IntN(6)) }
	randomValue := func() []byte { return fmt.Append(nil, rng.IntN(3)) }

	for range 1500 {
		var txn kv.Txn
		for range rng.IntN(3) {
			txn.If = append(txn.If, kv.Condition{
				Key:    randomKey(),
				Field:  kv.Field(rng.IntN(4)),
				Is:     kv.Relation(rng.IntN(4)),
				Number: rng.Uint64N(4),
				Value:  randomValue(),
				Absent: rng.IntN(4) == 0,
			})
		}
		for _, steps := range []*[]kv.Step{&txn.Then, &txn.Else} {
			for range rng.IntN(4) {
				*steps = append(*steps, kv.Step{Do: kv.Action(rng.IntN(3)), Key: randomKey(), Value: randomValue()})
			}
		}

		want, err := model.Commit(txn)
		if err != nil {
			t.Fatal(err)
		}
		want.Events, want.Found = nil, answerEntries(txn, want)
		got := f.mustPropose(&Commit{Txn: txn})
		if !bytes.Equal(encode(&Result{KV: &want}), encode(&Result{KV: got.KV})) || got.Revision != model.Revision() {
			t.Fatalf("%+v, want %+v", got.KV, want)
		}
	}

	entries, err := f.view().List("", "", 100)
	if err != nil || fmt.Sprint(entries) != fmt.Sprint(model.List("", "", 100)) {
		t.Fatalf("%v, want %v", entries, model.List("", "", 100))
	}

	gotEvents, err := f.view().Since(1, 1<<20)
	wantEvents, modelErr := model.Since(1, 1<<20)
	if err != nil || modelErr != nil || fmt.Sprint(gotEvents) != fmt.Sprint(wantEvents) {
		t.Fatal("the histories differ", err, modelErr)
	}
}

// panickingOp panics after a write.
type panickingOp struct{ Resume }

func (*panickingOp) apply(m *stateMutator) (Result, error) {
	m.putRaw(key(keyEntry, "half"), nil)
	panic("a bug")
}

func TestPanicStopsPlaneButNotLog(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(setKeyOp("k", "v"))
	opsByNumber = append(opsByNumber, func() Op { return &panickingOp{} })
	defer func() { opsByNumber = opsByNumber[:len(opsByNumber)-1] }()

	f.requireRefused(fault.Closed, &panickingOp{})
	if f.valueOf("half") != "-" || f.valueOf("k") != "v" {
		t.Fatal("what the panic had written is kept")
	}
	if f.change == nil || f.change.Topics[0] != TopicPlane {
		t.Fatal("nobody is told")
	}

	f.requireRefused(fault.Closed, setKeyOp("k", "w"))
	f.index++
	f.seq++
	if results, err := f.machine.Apply(f.index, []raft.Proposal{{
		Session: 5,
		Seq:     1,
		Low:     1,
		Body:    state.Encode(state.OpenSession{Peer: cluster.PeerID{2}}),
	}}); err != nil {
		t.Fatal("the log stopped: ", err)
	} else if _, err := state.DecodeResult(results[0]); err != nil {
		t.Fatal("the facts stopped: ", err)
	}

	f.mustPropose(&Resume{})
	f.mustPropose(setKeyOp("k", "w"))
}

// The write of a holder that was paused past the end of its session is refused, whoever holds the semaphore now.
func TestFencingTokenRejectsWriteOfExpiredHolder(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 1, Binary: true})
	paused, other := f.openSession("paused"), f.openSession("other")
	fencedWrite := func(token uint64, v string) *Commit {
		c := setKeyOp("file", v)
		c.Fences = []Fence{{"s", token}}
		return c
	}

	first := f.mustPropose(&Wait{Name: "s", Session: paused, Ask: 1, Permits: 1})
	if r := f.mustPropose(fencedWrite(first.ID, "first")); !r.KV.Held {
		t.Fatal("the holder is fenced off")
	}
	if r := f.mustPropose(&Wait{Name: "s", Session: other, Ask: 1, Permits: 1}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	f.fireAlarm(paused)
	second := f.mustPropose(&Wait{Name: "s", Session: other, Ask: 1, Permits: 1})
	if second.Outcome != Done || second.ID <= first.ID {
		t.Fatalf("%+v after %+v", second, first)
	}
	if r := f.mustPropose(fencedWrite(second.ID, "second")); !r.KV.Held {
		t.Fatal("the new holder is fenced off")
	}
	if r := f.mustPropose(fencedWrite(first.ID, "late")); r.KV.Held || f.valueOf("file") != "second" {
		t.Fatal("a late write counted")
	}
	f.requireRefused(fault.Stale, &Signal{Name: "s", Token: first.ID})
	f.requireRefused(fault.Stale, &Wait{Name: "s", Session: paused, Ask: 2, Permits: 1})
}

// A wait that arrives after it was cancelled is refused.
func TestWaitArrivingAfterItsCancelIsRefused(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	session := f.openSession("")
	if r := f.mustPropose(&CancelWait{Name: "s", Session: session, Ask: 7}); r.Outcome != Waits {
		t.Fatalf("%+v", r)
	}

	f.requireRefused(fault.Stale, &Wait{Name: "s", Session: session, Ask: 7, Permits: 1})
	r := f.mustPropose(&Wait{Name: "s", Session: session, Ask: 8, Permits: 1})
	if again := f.mustPropose(&Wait{Name: "s", Session: session, Ask: 8, Permits: 1}); again.ID != r.ID {
		t.Fatal("a repeated wait is another one")
	}
}

func TestSemaphoreServesWaitersInOrder(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 3})
	session := f.openSession("")
	first := f.mustPropose(&Wait{Name: "s", Session: session, Ask: 1, Permits: 2})
	for ask, n := range map[uint64]uint64{2: 3} {
		f.mustPropose(&Wait{Name: "s", Session: session, Ask: ask, Permits: n})
	}
	if r := f.mustPropose(&Wait{Name: "s", Session: session, Ask: 3, Permits: 1}); r.Outcome != Waits {
		t.Fatal("one that needs little overtakes")
	}

	f.mustPropose(&Signal{Name: "s", Token: first.ID})
	sem, _ := f.view().Semaphore("s")
	if len(sem.Holders) != 1 || sem.Holders[0].Ask != 2 || len(sem.Waiters) != 1 {
		t.Fatalf("%+v", sem)
	}
	f.mustPropose(&Signal{Name: "s", Permits: 1}) // one more permit
	if sem, _ = f.view().Semaphore("s"); len(sem.Holders) != 2 || sem.Free() != 0 {
		t.Fatalf("%+v", sem)
	}
}

// The matrix algorithm of the model, on full matrices, gives the same result as the sparse one here.
func TestDeadlockGraphMatchesMatrixAlgorithm(t *testing.T) {
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	found := 0
	for range 500 {
		graph := NewGraph()
		free := make([]int64, 3)
		for resource := range free {
			free[resource] = rng.Int64N(2)
			graph.Resource(fmt.Sprint("r", resource), free[resource])
		}

		holders := make([]banker.Holder, 5)
		for p := range holders {
			h := &holders[p]
			h.ID = fmt.Sprint("p", p)
			for resource := range free {
				h.Allocated, h.Request = append(h.Allocated, rng.Int64N(2)), append(h.Request,
					rng.Int64N(3)*rng.Int64N(2))
				if h.Allocated[resource] > 0 {
					graph.Holds(h.ID, fmt.Sprint("r", resource), h.Allocated[resource], uint64(p))
				}
				if h.Request[resource] > 0 {
					graph.Wants(h.ID, fmt.Sprint("r", resource), h.Request[resource], uint64(p))
				}
			}
		}

		want, _ := banker.Detect(free, holders)
		stuck, _ := graph.findStuck()
		got := graph.namesOf(stuck)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%v, want %v", got, want)
		}

		deadlock := graph.Check()
		for _, p := range deadlock.Deadlocked {
			if !slices.Contains(want, p) {
				t.Fatalf("%s is not deadlocked: %+v", p, deadlock)
			}
		}
		if len(deadlock.Deadlocked) > 0 {
			found++
			if len(deadlock.Victims) == 0 || len(deadlock.Cycles) == 0 {
				t.Fatalf("%+v", deadlock)
			}
		}
	}

	if found == 0 {
		t.Fatal("nothing was ever deadlocked")
	}
}
