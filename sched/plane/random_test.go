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
		resultA, errA := a.proposeBody(body)
		resultB, errB := b.proposeBody(body)
		if !bytes.Equal(encode(&resultA), encode(&resultB)) || fmt.Sprint(errA) != fmt.Sprint(errB) {
			t.Fatalf("%+v %v, and %+v %v", resultA, errA, resultB, errB)
		}
	}
	if !bytes.Equal(a.dumpState(), b.dumpState()) {
		t.Fatal("the states differ")
	}
	checkCounts(t, a)
}

// randomOp returns an op that may succeed.
func randomOp(rng *rand.Rand, f *planeFixture) Op {
	randomName := func() string { return fmt.Sprint("n", rng.IntN(3)) }
	sessions, _ := f.view().Sessions()
	randomSession := func() uint64 {
		if len(sessions) == 0 || rng.IntN(20) == 0 {
			return 0
		}
		return sessions[rng.IntN(len(sessions))].ID
	}

	randomAlarm := func() (a Alarm) {
		alarms, _ := f.view().Alarms()
		if len(alarms) > 0 {
			a = alarms[rng.IntN(len(alarms))]
		}
		return a
	}

	randomToken := func() uint64 {
		s, _ := f.view().Semaphore(randomName())
		if len(s.Holders) == 0 {
			return 0
		}
		return s.Holders[rng.IntN(len(s.Holders))].Token
	}
	randomAmounts := func() []Amount { return []Amount{{randomName(), rng.Int64N(4)}, {randomName(), rng.Int64N(3)}} }

	n := rng.Uint64N(3)
	a := randomAlarm()
	ops := []Op{
		&Open{TTL: nanos(time.Second), Owner: randomName()},
		&Renew{Sessions: []uint64{randomSession(), randomSession()}},
		&Prolong{Session: randomSession(), TTL: nanos(time.Minute)},
		&ExtendAttempts{Prolong{randomSession(), nanos(time.Second)},
			[]Extension{{rng.Uint64N(200), nanos(time.Minute)}}},
		&Ring{ID: a.ID, Stamp: a.Stamp},
		setKeyOp(randomName(), fmt.Sprint(n)),
		&Commit{
			Txn: kv.Txn{Then: []kv.Step{
				{Do: kv.Set, Key: randomName(), Lease: randomSession()},
				{Do: kv.Delete, Key: randomName()},
			}},
			Fences: []Fence{{randomName(), randomToken()}},
		},
		&CreateSemaphore{Name: randomName(), Permits: n},
		&DeleteSemaphore{Name: randomName(), Force: rng.IntN(20) == 0},
		&Wait{Name: randomName(), Session: randomSession(), Ask: n, Permits: 1 + n, Try: n == 0, Avoid: n == 1},
		&Wait{Name: randomName(), Session: randomSession(), Ask: n + 3, Permits: 1},
		&CancelWait{Name: randomName(), Session: randomSession(), Ask: n},
		&Signal{Name: randomName(), Token: randomToken(), Permits: n},
		&Signal{Name: randomName(), Token: randomToken()},
		&CreateQueue{Name: randomName(), MessagesMax: 5, TriesMax: n, Dead: map[bool]string{true: randomName()}[n > 0]},
		&DeleteQueue{Name: randomName(), Force: rng.IntN(30) == 0},
		&Send{Name: randomName(), Body: []byte("m"), Key: map[bool]string{true: fmt.Sprint(rng.IntN(9))}[n > 0]},
		&Send{Name: randomName(), Body: []byte("mm")}, &Broadcast{Name: randomName(), Body: []byte("b")},
		&Subscribe{Name: randomName(), Session: randomSession()},
		&Listen{Name: randomName(), Session: randomSession(), Ask: n, From: []string{randomName()}},
		&Listen{Name: randomName(), Session: randomSession(), Ask: n, Stop: true},
		&Receive{Name: randomName(), Session: randomSession(), Own: n == 0}, &Receive{Name: randomName()},
		&Settle{Name: a.Queue + map[bool]string{true: "n0"}[a.Queue == ""], Receipt: a.ID, How: uint8(n)},
		&SetResource{Name: randomName(), Total: rng.Int64N(9)},
		&Register{Name: randomName(), Session: randomSession(), Claim: randomAmounts()},
		&RequestUnits{Name: randomName(), Want: randomAmounts()}, &ReleaseUnits{
			Name: randomName(),
			Give: randomAmounts(),
			All:  rng.IntN(5) == 0,
		}, &CancelRequest{Name: randomName()},
		&CreateArena{Name: randomName(), Fit: "next", Size: 10},
		&Allocate{Arena: randomName(), Name: randomName(), Size: rng.Int64N(5)},
		&Free{Arena: randomName(), Name: randomName()},
		&Compact{Arena: randomName()}, &DeleteArena{Name: randomName()},
	}
	return ops[rng.IntN(len(ops))]
}

// checkCounts compares the counters with the records.
func checkCounts(t *testing.T, f *planeFixture) {
	t.Helper()
	v := f.view()
	counters, _ := v.counters()
	entries, _ := v.List("", "", 1<<20)
	sessions, _ := v.Sessions()
	sems, _ := v.Semaphores()
	queues, _ := v.Queues()
	arenas, _ := v.Arenas()

	keyBytes := 0
	for _, e := range entries {
		keyBytes += len(e.Key) + len(e.Value)
	}
	got := []uint64{counters.Keys, counters.KeyBytes, counters.Sessions, counters.Semaphores, counters.Queues,
		counters.Arenas}
	want := []uint64{uint64(len(entries)), uint64(keyBytes), uint64(len(sessions)), uint64(len(sems)),
		uint64(len(queues)), uint64(len(arenas))}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("counted %v, there are %v", got, want)
	}

	totalInFlight := 0
	for _, q := range queues {
		ready, _ := v.Ready(q, 1<<20)
		inFlight, _ := v.InFlight(q, 1<<20)
		for _, s := range q.Subscribers {
			if copies, _ := f.countBroadcastCopies(q.Name, s); copies > 0 {
				ready = append(ready, make([]Message, copies)...)
			}
		}
		totalInFlight += len(inFlight)
		if int(q.Ready) != len(ready) || int(q.InFlight) != len(inFlight) {
			t.Errorf("%s: counted %d and %d, there are %d and %d", q.Name, q.Ready, q.InFlight, len(ready),
				len(inFlight))
		}
	}

	alarms, _ := v.Alarms()
	if len(alarms) != totalInFlight+len(sessions) || len(alarms) != len(f.alarms) {
		t.Errorf("%d alarms, %d told, %d sessions and %d messages in flight", len(alarms), len(f.alarms), len(sessions),
			totalInFlight)
	}
	for _, s := range sessions {
		if int(s.Owned) != f.countRecords(key(keyOwned, s.ID)) {
			t.Errorf("session %d: counted %d things", s.ID, s.Owned)
		}
	}
}

// A body from another peer is refused or carried out. It never stops the plane.
func FuzzOps(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	fixture := newFixture(f)
	for range 200 {
		op := randomOp(rng, fixture)
		fixture.propose(op)
		f.Add(Encode(op))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		op, err := Decode(body)
		if err == nil {
			if again, err := Decode(Encode(op)); err != nil || !bytes.Equal(Encode(again), Encode(op)) {
				t.Fatalf("%+v is encoded as another: %+v, %v", op, again, err)
			}
		}
		if !fixture.machine.Knows(body) {
			return // the leader does not let it into the log
		}
		fixture.proposeBody(body)
		if why, stopped, err := fixture.view().Stopped(); stopped || err != nil {
			t.Fatalf("the plane has stopped: %s %v", why, err)
		}
	})
}
