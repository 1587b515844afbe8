package kv

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

func mustCommit(t *testing.T, s *Store, txn Txn) Outcome {
	t.Helper()
	outcome, err := s.Commit(txn)
	if err != nil {
		t.Fatal(err)
	}
	return outcome
}

func setTxn(k, v string) Txn { return Txn{Then: []Step{{Do: Set, Key: k, Value: []byte(v)}}} }

func TestEntriesTrackVersionsAndRevisions(t *testing.T) {
	s := NewStore(Options{})
	mustCommit(t, s, setTxn("a", "1"))
	mustCommit(t, s, setTxn("b", "1"))
	mustCommit(t, s, setTxn("a", "2"))
	e, ok := s.Get("a")
	if !ok || string(e.Value) != "2" || e.Created != 1 || e.Modified != 3 || e.Version != 2 {
		t.Fatalf("%+v", e)
	}

	mustCommit(t, s, Txn{Then: []Step{{Do: Delete, Key: "a"}, {Do: Delete, Key: "none"}}})
	mustCommit(t, s, Txn{Then: []Step{{Do: Get, Key: "b"}}}) // this makes no revision
	mustCommit(t, s, setTxn("a", "3"))
	if e, _ := s.Get("a"); e.Created != 5 || e.Version != 1 {
		t.Fatalf("created anew: %+v", e)
	}
}

func TestTxnConditionsCompareEntryFields(t *testing.T) {
	s := NewStore(Options{})
	conditionHolds := func(c Condition) bool {
		return mustCommit(t, s, Txn{
			If:   []Condition{c},
			Then: []Step{{Do: Set, Key: "a", Value: []byte("x")}},
			Else: []Step{{Do: Get, Key: "a"}},
		}).Held
	}
	absent := Condition{Key: "a", Field: Value, Absent: true}

	for i, c := range []struct {
		condition Condition
		want      bool
	}{
		{Condition{Key: "a", Field: Value, Value: nil}, false}, // a missing value is not an empty one
		{Condition{Key: "a", Field: Version, Number: 0}, true},
		{absent, false},
		{Condition{Key: "a", Field: Value, Value: []byte("x")}, true},
		{Condition{Key: "a", Field: Version, Number: 2}, true},
		{Condition{Key: "a", Field: Modified, Number: 2}, false},
		{Condition{Key: "a", Field: Modified, Is: Greater, Number: 2}, true},
		{Condition{Key: "a", Field: Created, Is: Less, Number: 2}, true},
		{Condition{Key: "a", Field: Value, Is: Unequal, Absent: true}, true},
		{Condition{Key: "a", Field: Value, Is: Unequal, Value: []byte("x")}, false},
		{Condition{Key: "b", Field: Value, Is: Unequal, Value: []byte("x")}, true},
	} {
		if got := conditionHolds(c.condition); got != c.want {
			t.Errorf("%d: %+v is %v", i, c.condition, got)
		}
	}
}

func TestSinceReturnsWholeRevisionsUntilCompacted(t *testing.T) {
	s := NewStore(Options{History: 3})
	for i := range 4 {
		mustCommit(t, s, setTxn(fmt.Sprint(i), ""))
	}

	if _, err := s.Since(1, 10); !errors.Is(err, ErrCompacted) {
		t.Fatal("nothing was compacted", err)
	}
	events, err := s.Since(2, 2)
	if err != nil || len(events) != 2 || events[0].Modified != 2 {
		t.Fatalf("%+v %v", events, err)
	}

	mustCommit(t, s, Txn{Then: []Step{{Do: Delete, Key: "0"}, {Do: Delete, Key: "1"}}})
	if events, err = s.Since(5, 1); err != nil || len(events) != 2 || !events[0].Deleted {
		t.Fatalf("a revision is whole: %+v %v", events, err)
	}
	if events, err = s.Since(6, 1); err != nil || events != nil {
		t.Fatal("the future is empty")
	}
}

func TestCommitRejectsTxnBeyondLimits(t *testing.T) {
	s := NewStore(Options{Keys: 2, Bytes: 10})
	mustCommit(t, s, setTxn("a", "12"))
	mustCommit(t, s, setTxn("b", "12"))
	for _, tc := range []struct {
		txn  Txn
		want error
	}{
		{setTxn("c", ""), ErrFull}, {setTxn("a", "12345678"), ErrFull}, {setTxn("", ""), ErrKey},
		{setTxn(string(make([]byte, KeyMax+1)), ""), ErrKey}, {setTxn("a", string(make([]byte, ValueMax+1))), ErrValue},
	} {
		if _, err := s.Commit(tc.txn); err != tc.want {
			t.Errorf("%v, want %v", err, tc.want)
		}
	}

	if s.Revision() != 2 || len(s.List("", "", 10)) != 2 || len(s.List("a", "a", 10)) != 0 {
		t.Error("a refused transaction has left something")
	}
}

func TestDropDeletesOnlyKeysOfItsLease(t *testing.T) {
	s := NewStore(Options{})
	mustCommit(t, s, Txn{Then: []Step{
		{Do: Set, Key: "a", Lease: 7},
		{Do: Set, Key: "b", Lease: 7},
		{Do: Set, Key: "c", Lease: 8},
	}})

	mustCommit(t, s, setTxn("b", "free"))
	if events := s.Drop(7); len(events) != 1 || events[0].Key != "a" || !events[0].Deleted {
		t.Fatalf("%+v", events)
	}
	if s.Drop(7) != nil || s.Drop(0) != nil || len(s.entries) != 2 {
		t.Fatal("dropped twice")
	}
}

// The store agrees with a plain map, and with another map that replays its history.
func TestStoreMatchesMapModel(t *testing.T) {
	t.Log("seed", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	s := NewStore(Options{History: 100_000})
	model := map[string]string{}
	replayed := map[string]string{}

	for range 2000 {
		key, value := fmt.Sprint(rng.IntN(8)), fmt.Sprint(rng.IntN(4))
		old, exists := model[key]
		switch rng.IntN(3) {
		case 0:
			mustCommit(t, s, setTxn(key, value))
			model[key] = value
		case 1:
			mustCommit(t, s, Txn{Then: []Step{{Do: Delete, Key: key}}})
			delete(model, key)
		case 2:
			want := fmt.Sprint(rng.IntN(4))
			outcome := mustCommit(t, s, Txn{
				If:   []Condition{{Key: key, Field: Value, Value: []byte(want)}},
				Then: setTxn(key, value).Then,
			})
			if outcome.Held != (exists && old == want) {
				t.Fatalf("cas of %q", old)
			}
			if outcome.Held {
				model[key] = value
			}
		}
	}

	events, err := s.Since(1, 100_000)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		if e.Deleted {
			delete(replayed, e.Key)
		} else {
			replayed[e.Key] = string(e.Value)
		}
	}

	got := map[string]string{}
	for _, e := range s.List("", "", 100) {
		got[e.Key] = string(e.Value)
	}
	if !reflect.DeepEqual(got, model) || !reflect.DeepEqual(replayed, model) {
		t.Fatalf("%v, want %v; history %v", got, model, replayed)
	}
}
