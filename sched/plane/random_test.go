package plane

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"dfs/net/testenv"
	"dfs/osmodel/kv"
)

// The same ops make the same bytes, whether they are replayed or applied one by one.
func TestSameOpsProduceSameState(t *testing.T) {
	seed := testenv.Seed(t)
	a, b := newFixture(t), newFixture(t)
	rng := rand.New(rand.NewPCG(seed, 0))

	for range 1200 {
		body := Encode(randomOp(rng, a))
		ra, ea := a.proposeBody(body)
		rb, eb := b.proposeBody(body)
		if !bytes.Equal(encode(&ra), encode(&rb)) || fmt.Sprint(ea) != fmt.Sprint(eb) {
			t.Fatalf("%+v %v, and %+v %v", ra, ea, rb, eb)
		}
	}
	if !bytes.Equal(a.dumpState(), b.dumpState()) {
		t.Fatal("the states differ")
	}
	checkCounts(t, a)
}

// randomOp returns an op that may succeed.
func randomOp(rng *rand.Rand, w *planeFixture) Op {
	name := func() string { return fmt.Sprint("n", rng.IntN(3)) }
	sessions, _ := w.view().Sessions()
	session := func() uint64 {
		if len(sessions) == 0 || rng.IntN(20) == 0 {
			return 0
		}
		return sessions[rng.IntN(len(sessions))].ID
	}

	alarm := func() (a Alarm) {
		all, _ := w.view().Alarms()
		if len(all) > 0 {
			a = all[rng.IntN(len(all))]
		}
		return a
	}

	token := func() uint64 {
		s, _ := w.view().Semaphore(name())
		if len(s.Holders) == 0 {
			return 0
		}
		return s.Holders[rng.IntN(len(s.Holders))].Token
	}
	amounts := func() []Amount { return []Amount{{name(), rng.Int64N(4)}, {name(), rng.Int64N(3)}} }

	n := rng.Uint64N(3)
	a := alarm()
	ops := []Op{
		&Open{TTL: nanos(time.Second), Owner: name()}, &Renew{Sessions: []uint64{session(), session()}},
		&Prolong{Session: session(), TTL: nanos(time.Minute)},
		&ExtendAttempts{Prolong{session(), nanos(time.Second)}, []Extension{{rng.Uint64N(200), nanos(time.Minute)}}},
		&Ring{ID: a.ID, Stamp: a.Stamp},
		setKeyOp(name(), fmt.Sprint(n)),
		&Commit{
			Txn: kv.Txn{Then: []kv.Step{
				{Do: kv.Set, Key: name(), Lease: session()},
				{Do: kv.Delete, Key: name()},
			}},
			Fences: []Fence{{name(), token()}},
		},
		&CreateSemaphore{Name: name(), Permits: n}, &DeleteSemaphore{Name: name(), Force: rng.IntN(20) == 0},
		&Wait{Name: name(), Session: session(), Ask: n, Permits: 1 + n, Try: n == 0, Avoid: n == 1},
		&Wait{Name: name(), Session: session(), Ask: n + 3, Permits: 1},
		&CancelWait{Name: name(), Session: session(), Ask: n},
		&Signal{Name: name(), Token: token(), Permits: n}, &Signal{Name: name(), Token: token()},
		&CreateQueue{Name: name(), MessagesMax: 5, TriesMax: n, Dead: map[bool]string{true: name()}[n > 0]},
		&DeleteQueue{Name: name(), Force: rng.IntN(30) == 0},
		&Send{Name: name(), Body: []byte("m"), Key: map[bool]string{true: fmt.Sprint(rng.IntN(9))}[n > 0]},
		&Send{Name: name(), Body: []byte("mm")}, &Broadcast{Name: name(), Body: []byte("b")},
		&Subscribe{Name: name(), Session: session()},
		&Listen{Name: name(), Session: session(), Ask: n, From: []string{name()}},
		&Listen{Name: name(), Session: session(), Ask: n, Stop: true},
		&Receive{Name: name(), Session: session(), Own: n == 0}, &Receive{Name: name()},
		&Settle{Name: a.Queue + map[bool]string{true: "n0"}[a.Queue == ""], Receipt: a.ID, How: uint8(n)},
		&SetResource{Name: name(), Total: rng.Int64N(9)}, &Register{Name: name(), Session: session(), Claim: amounts()},
		&RequestUnits{Name: name(), Want: amounts()}, &ReleaseUnits{
			Name: name(),
			Give: amounts(),
			All:  rng.IntN(5) == 0,
		}, &CancelRequest{Name: name()},
		&CreateArena{Name: name(), Fit: "next", Size: 10}, &Allocate{Arena: name(), Name: name(), Size: rng.Int64N(5)},
		&Free{Arena: name(), Name: name()},
		&Compact{Arena: name()}, &DeleteArena{Name: name()},
	}
	return ops[rng.IntN(len(ops))]
}

// checkCounts compares the counters with the records.
func checkCounts(t *testing.T, w *planeFixture) {
	t.Helper()
	v := w.view()
	c, _ := v.counters()
	entries, _ := v.List("", "", 1<<20)
	sessions, _ := v.Sessions()
	sems, _ := v.Semaphores()
	queues, _ := v.Queues()
	arenas, _ := v.Arenas()

	bytes := 0
	for _, e := range entries {
		bytes += len(e.Key) + len(e.Value)
	}
	got := []uint64{c.Keys, c.KeyBytes, c.Sessions, c.Semaphores, c.Queues, c.Arenas}
	want := []uint64{uint64(len(entries)), uint64(bytes), uint64(len(sessions)), uint64(len(sems)), uint64(len(queues)),
		uint64(len(arenas))}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("counted %v, there are %v", got, want)
	}

	flying := 0
	for _, q := range queues {
		ready, _ := v.Ready(q, 1<<20)
		fly, _ := v.InFlight(q, 1<<20)
		for _, s := range q.Subscribers {
			if own, _ := w.countBroadcastCopies(q.Name, s); own > 0 {
				ready = append(ready, make([]Message, own)...)
			}
		}
		flying += len(fly)
		if int(q.Ready) != len(ready) || int(q.InFlight) != len(fly) {
			t.Errorf("%s: counted %d and %d, there are %d and %d", q.Name, q.Ready, q.InFlight, len(ready), len(fly))
		}
	}

	alarms, _ := v.Alarms()
	if len(alarms) != flying+len(sessions) || len(alarms) != len(w.alarms) {
		t.Errorf("%d alarms, %d told, %d sessions and %d messages in flight", len(alarms), len(w.alarms), len(sessions),
			flying)
	}
	for _, s := range sessions {
		if int(s.Owned) != w.countRecords(key(keyOwned, s.ID)) {
			t.Errorf("session %d: counted %d things", s.ID, s.Owned)
		}
	}
}

// A body from another peer is refused or carried out. It never stops the plane.
func FuzzOps(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	w := newFixture(f)
	for range 200 {
		op := randomOp(rng, w)
		w.propose(op)
		f.Add(Encode(op))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		op, err := Decode(body)
		if err == nil {
			if again, err := Decode(Encode(op)); err != nil || !bytes.Equal(Encode(again), Encode(op)) {
				t.Fatalf("%+v is encoded as another: %+v, %v", op, again, err)
			}
		}
		if !w.machine.Knows(body) {
			return // the leader does not let it into the log
		}
		w.proposeBody(body)
		if why, stopped, err := w.view().Stopped(); stopped || err != nil {
			t.Fatalf("the plane has stopped: %s %v", why, err)
		}
	})
}
