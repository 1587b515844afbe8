package delegate_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/clock/clocktest"
)

// If the log accepts no more ops, because its disk failed or the process ends, nothing is lost: the journal has them.
func TestJournalKeepsOpsWhenTheLogCloses(t *testing.T) {
	dir := t.TempDir()
	r := newMount(t, dir)
	tree := r.startJournaledTree(t)

	r.log.freeze()
	if err := tree.Mkdir("acknowledged"); err != nil {
		t.Fatal(err)
	}

	r.log.die()
	r.stop()
	r.journal.Close()

	next := r.startSuccessor("")
	replayJournal(t, next, r.readLeftovers(dir))
	if _, err := r.otherMount().Stat("acknowledged"); err != nil {
		t.Error(err)
	}
}

// While a journal record counts, EndJournal leaves the session's journal in the state.
func TestEndJournalKeepsSessionWithLiveRecords(t *testing.T) {
	dir := t.TempDir()
	r := newMount(t, dir)
	r.startJournaledTree(t)
	k, err := r.journal.Append(writeback.KindRevoke, []byte{1, 1})
	if err != nil {
		t.Fatal(err)
	}

	upto := func() uint64 {
		v, _ := r.log.Newest()
		defer v.Close()
		n, err := meta.LastAppliedOp(v, r.log.Session())
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	if err := r.manager.EndJournal(t.Context()); err != nil || upto() == 0 {
		t.Fatalf("ended while a record counts: %v", err)
	}
	r.journal.Done(k)
	if err := r.manager.EndJournal(t.Context()); err != nil || upto() != 0 {
		t.Fatalf("not ended: %v", err)
	}
}

// A daemon ends in time even if the log accepts nothing. Its ops stay in the journal.
func TestRunEndsWithoutTheLog(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r := newMount(t, t.TempDir())
		tree := r.startJournaledTree(t)
		r.log.setPaused(true)
		mkdir(t, tree, "late")
		time.Sleep(time.Second) // the batch is in flight
		then := time.Now()
		r.stop()
		if took := time.Since(then); took > 10*time.Second {
			t.Errorf("Run ended after %v", took)
		}
	})
}

// A full journal works again when its records no longer count.
func TestFullJournalRecovers(t *testing.T) {
	_, m, fs, j, tree := startCustomMount(t, plainCoherence, delegate.Options{}, 64<<10)
	for _, name := range []string{"a", "b", "c"} {
		writeFile(t, tree, name, strings.Repeat(name, 20<<10))
	}

	var ts []journal.Ticket
	for k, err := j.Append(99, make([]byte, 1000)); err == nil; k, err = j.Append(99, make([]byte, 1000)) {
		ts = append(ts, k)
	}

	fs.FlushAll(t.Context())
	if err := m.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	j.Done(ts...)
	if n := j.Live(); n != 0 {
		t.Errorf("%d records still count", n)
	}

	writeFile(t, tree, "d", "text")
	fs.FlushAll(t.Context())
	if _, err := j.Append(99, make([]byte, 1000)); err != nil {
		t.Error(err)
	}
}

// A journal whose disk fails is given up as a whole, and nobody waits for it.
func TestDisabledJournalMakesCloseCommit(t *testing.T) {
	dir := t.TempDir()
	r := newMount(t, dir)
	tree := r.startJournaledTree(t)
	writeFile(t, tree, "f", "one")

	r.journal.Disable()
	writeFile(t, tree, "g", "two")
	if got := readText(t, r.otherMount(), "g"); got != "two" {
		t.Errorf("a closed file is neither in a journal nor in the log: %q", got)
	}

	r.fs.FlushAll(t.Context())
	if got := readText(t, r.otherMount(), "f"); got != "one" {
		t.Errorf("f is %q", got)
	}
	if es, err := os.ReadDir(dir); err != nil || len(es) > 0 {
		t.Errorf("%d files are left in %s, %v", len(es), filepath.Base(dir), err)
	}
}
