package badger

import (
	"bytes"
	"fmt"
	"runtime/pprof"
	"testing"
	"time"

	"dfs/net/testenv"
)

// countCompactors counts badger's compactors in this process.
func countCompactors() int {
	var stacks bytes.Buffer
	pprof.Lookup("goroutine").WriteTo(&stacks, 2)
	return bytes.Count(stacks.Bytes(), []byte("(*levelsController).startCompact in goroutine"))
}

func waitUntil(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// waitForIdlePause returns once the store has paused its compactors. It runs the idle checks early.
func waitForIdlePause(t *testing.T, s *Store) {
	t.Helper()
	pauser := &s.generation.idlePauser
	waitUntil(t, "the store rests", func() bool {
		pauser.pauseIfIdle()
		pauser.mu.Lock()
		defer pauser.mu.Unlock()
		return pauser.pauseWriter != nil
	})
}

// A store without commits stops its compactors by itself. It can be read meanwhile, and compacts again after commits.
func TestIdleStorePausesCompactorsUntilNextCommit(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	s := openStore(t, t.TempDir(), Options{})
	commitVersion(t, s, 1)
	if countCompactors() == 0 {
		t.Fatal("no compactor is seen")
	}
	waitUntil(t, "the compactors end", func() bool { return countCompactors() == 0 })

	for v := uint64(2); v <= 3; v++ {
		if got, _ := getAt(t, s, v-1, "applied"); got != fmt.Sprint(v-1) {
			t.Fatalf("version %d reads as %q", v-1, got)
		}
		commitVersion(t, s, v)
		waitForIdlePause(t, s)
		if err := s.Flush(t.Context()); err != nil || s.Durable() != v {
			t.Fatalf("%d versions of %d are durable: %v", s.Durable(), v, err)
		}
		waitForIdlePause(t, s)
	}

	if n := s.generation.db.Levels()[0].NumTables; n != 0 {
		t.Errorf("the store rests with %d tables that are due for compaction", n)
	}
}

// A store that was only opened rests without rewriting its tables, and loses nothing by a kill or a Close.
func TestIdlePauseAfterOpenRewritesNoTable(t *testing.T) {
	dir := t.TempDir()
	opts := Options{Boot: fixedMountID("one")}
	s := openStore(t, dir, opts)
	waitForIdlePause(t, s)
	commitVersion(t, s, 1)
	waitForIdlePause(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	s = openStore(t, dir, opts)
	waitForIdlePause(t, s)
	if n := s.generation.db.Levels()[0].NumTables; n != 1 {
		t.Errorf("%d tables at level 0 instead of the one that Close wrote", n)
	}

	killedDir := copyAsKilled(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{killedDir, dir} {
		s := openStore(t, dir, opts)
		if got, _ := getAt(t, s, 1, "applied"); got != "1" || s.Newest() != 1 {
			t.Errorf("version %d, which reads as %q", s.Newest(), got)
		}
	}
}
