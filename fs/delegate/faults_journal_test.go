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
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)

	mount.log.freeze()
	if err := tree.Mkdir("acknowledged"); err != nil {
		t.Fatal(err)
	}

	mount.log.die()
	mount.stop()
	mount.journal.Close()

	successor := mount.startSuccessor("")
	replayJournal(t, successor, mount.readLeftovers(dir))
	if _, err := mount.otherMount().Stat("acknowledged"); err != nil {
		t.Error(err)
	}
}

// While a journal record counts, EndJournal leaves the session's journal in the state.
func TestEndJournalKeepsSessionWithLiveRecords(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	mount.startJournaledTree(t)
	ticket, err := mount.journal.Append(writeback.KindRevoke, []byte{1, 1})
	if err != nil {
		t.Fatal(err)
	}

	lastAppliedOp := func() uint64 {
		v, _ := mount.log.Newest()
		defer v.Close()
		n, err := meta.LastAppliedOp(v, mount.log.Session())
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	if err := mount.manager.EndJournal(t.Context()); err != nil || lastAppliedOp() == 0 {
		t.Fatalf("ended while a record counts: %v", err)
	}
	mount.journal.Done(ticket)
	if err := mount.manager.EndJournal(t.Context()); err != nil || lastAppliedOp() != 0 {
		t.Fatalf("not ended: %v", err)
	}
}

// A daemon ends in time even if the log accepts nothing. Its ops stay in the journal.
func TestRunEndsWithoutTheLog(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, t.TempDir())
		tree := mount.startJournaledTree(t)
		mount.log.setPaused(true)
		mkdir(t, tree, "late")
		time.Sleep(time.Second) // the batch is in flight
		start := time.Now()
		mount.stop()
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("Run ended after %v", took)
		}
	})
}

// A full journal works again when its records no longer count.
func TestFullJournalRecovers(t *testing.T) {
	_, manager, fs, j, tree := startCustomMount(t, plainCoherence, delegate.Options{}, 64<<10)
	for _, name := range []string{"a", "b", "c"} {
		writeFile(t, tree, name, strings.Repeat(name, 20<<10))
	}

	var tickets []journal.Ticket
	for ticket, err := j.Append(99, make([]byte, 1000)); err == nil; ticket, err = j.Append(99, make([]byte, 1000)) {
		tickets = append(tickets, ticket)
	}

	fs.FlushAll(t.Context())
	if err := manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	j.Done(tickets...)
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
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "f", "one")

	mount.journal.Disable()
	writeFile(t, tree, "g", "two")
	if got := readText(t, mount.otherMount(), "g"); got != "two" {
		t.Errorf("a closed file is neither in a journal nor in the log: %q", got)
	}

	mount.fs.FlushAll(t.Context())
	if got := readText(t, mount.otherMount(), "f"); got != "one" {
		t.Errorf("f is %q", got)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("%d files are left in %s, %v", len(entries), filepath.Base(dir), err)
	}
}
