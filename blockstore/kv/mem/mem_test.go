package mem_test

import (
	"testing"

	"dfs/blockstore/kv"
	"dfs/blockstore/kv/kvtest"
	"dfs/blockstore/kv/mem"
)

func TestStoreMeetsContract(t *testing.T) {
	kvtest.Run(t, func(*testing.T) kv.Store { return mem.New() })
}

// A clone and its origin change independently. A clone at the durable version is the state after a crash.
func TestCloneIsIndependentOfOriginal(t *testing.T) {
	s := mem.New()
	commitKey(t, s, 1, "a")
	commitKey(t, s, 2, "b")
	s.SetDurable(1)
	if d := s.Durable(); d != 1 {
		t.Fatalf("Durable %d", d)
	}

	crashed := s.CloneAt(s.Durable())
	fullClone := s.Clone()
	commitKey(t, s, 3, "c")

	for _, c := range []struct {
		s      *mem.Store
		newest uint64
		keys   string
	}{{crashed, 1, "a"}, {fullClone, 2, "ab"}, {s, 3, "abc"}} {
		var keys string
		r := c.s.At(99)
		if err := r.Scan(nil, nil, func(k, v []byte) bool { keys += string(k); return true }); err != nil {
			t.Fatal(err)
		}
		r.Close()
		if c.s.Newest() != c.newest || keys != c.keys {
			t.Errorf("newest %d with %q, want %d with %q", c.s.Newest(), keys, c.newest, c.keys)
		}
	}
	commitKey(t, crashed, 2, "z")
}

func commitKey(t *testing.T, s *mem.Store, version uint64, key string) {
	t.Helper()
	txn := s.Begin(version)
	defer txn.Close()
	if err := txn.Set([]byte(key), nil); err != nil {
		t.Fatal(err)
	}
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
}
