package delegate_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cluster/level"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/writeback"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A file that cannot be flushed does not stop the redo of other changes. Its bytes stay in the journal, from daemon to
// daemon, until there is room.
func TestRedoContinuesAfterAFailedFlush(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		mount := newMount(t, dir)
		tree := mount.startJournaledTree(t)
		mount.log.setPaused(true)
		full := mount.fillDrive()
		writeFile(t, tree, "f", "closed")
		writeFile(t, tree, "g", "too")
		mkdir(t, tree, "later")

		for range 2 { // the second daemon is killed, too
			successor := mount.startSuccessor(dir)
			replayJournal(t, successor, successor.leftovers)
			if err := successor.journal.Forget(); err != nil {
				t.Fatal(err)
			}
			if err := successor.manager.BeginJournal(t.Context(), successor.log.Session()); err != nil {
				t.Fatal(err)
			}
			if _, err := successor.otherMount().Stat("later"); err != nil {
				t.Fatal("a later change is missing:", err)
			}
			mount = successor
		}

		full.Store(false)
		time.Sleep(time.Minute)
		if f, g := readText(t, mount.otherMount(), "f"), readText(t, mount.otherMount(), "g"); f != "closed" ||
			g != "too" {
			t.Errorf("f is %q, g is %q", f, g)
		}
		if n := mount.journal.Live(); n != 0 {
			t.Errorf("%d records still count", n)
		}
	})
}

// writeScattered writes a thousand pieces to a file.
func writeScattered(t *testing.T, tree fstest.Tree, name string) {
	t.Helper()
	f, err := tree.Open(name, fstest.Flags{Write: true})
	for i := 0; err == nil && i < 1000; i++ {
		_, err = f.WriteAt([]byte(strings.Repeat("new!", 128)), int64(i)*1024)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// Changes that exceed one log entry go in several.
func TestRedoSplitsLargeBatches(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	const files = 7
	for i := range files {
		writeFile(t, tree, strconv.Itoa(i), strings.Repeat("old.", 1000*256))
	}
	mount.fs.FlushAll(t.Context())

	mount.log.freeze()
	for i := range files {
		writeScattered(t, tree, strconv.Itoa(i))
	}

	successor := mount.startSuccessor(dir)
	replayJournal(t, successor, successor.leftovers)
	for i := range files {
		if got := readText(t, mount.otherMount(), strconv.Itoa(i)); !strings.HasSuffix(got,
			"new!"+strings.Repeat("old.", 128)) {
			t.Errorf("file %d ends with %q", i, got[max(0, len(got)-520):])
		}
	}
}

// An op that the log can never accept is left out. Later ops are not.
func TestRedoLeavesOutInvalidOps(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	mount.log.freeze()
	mkdir(t, tree, "before")
	mkdir(t, tree, "never")
	mkdir(t, tree, "after")

	successor := mount.startSuccessor(dir)
	successor.log.mu.Lock()
	successor.log.refuse = func(op meta.Op) bool {
		c, ok := op.(meta.Create)
		return ok && c.Name == "never"
	}
	successor.log.mu.Unlock()

	replayJournal(t, successor, successor.leftovers)
	for name, wantExists := range map[string]bool{"before": true, "never": false, "after": true} {
		if _, err := mount.otherMount().Stat(name); (err == nil) != wantExists {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A daemon may end in the middle of a redo. The next one continues, and does not take the first one's writes for those
// of another mount.
func TestRedoContinuesAfterAnInterruptedOne(t *testing.T) { clocktest.Run(t, interruptRedo) }

// interruptRedo needs a fake clock, so that no timer flushes g before the first daemon ends.
func interruptRedo(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	for _, name := range []string{"f", "g"} {
		writeFile(t, tree, name, "0123456789")
	}
	mount.fs.FlushAll(t.Context())
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	mkdir(t, tree, "calm") // the first batch after a wait may still be urgent, and would flush g
	time.Sleep(100 * time.Millisecond)
	inoG := inoOf(t, tree, "g")

	mount.log.freeze()
	const large = 600 << 10 // a file of this size is flushed by its close
	overwriteFile(t, tree, "f", strings.Repeat("a", large), 0)
	overwriteFile(t, tree, "g", "CD", 0)
	overwriteFile(t, tree, "g", "EF", 5)
	overwriteFile(t, tree, "f", strings.Repeat("b", large), 0)

	successor := mount.startSuccessor(dir)
	ctx, cancel := context.WithCancel(t.Context())
	successor.log.mu.Lock()
	successor.log.afterOp = func(op meta.Op) {
		if c, ok := op.(meta.Commit); ok && c.Ino == inoG {
			successor.log.die()
			cancel()
		}
	}
	successor.log.mu.Unlock()

	if err := successor.replay(ctx, successor.leftovers); err == nil {
		t.Fatal("Redo did not end")
	}
	synctest.Wait() // for the flushes that the dead daemon has left

	successor = successor.startSuccessor(dir)
	replayJournal(t, successor, successor.leftovers)
	if f, inoG := readText(t, successor.otherMount(), "f"),
		readText(t, successor.otherMount(), "g"); f != strings.Repeat("b", large) || inoG != "CD234EF789" {
		t.Errorf("f begins with %.4q, g is %q", f, inoG)
	}
}

// The journal of a session that ended cleanly is not redone, whatever it contains.
func TestRedoIgnoresCleanlyEndedSession(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "f", "one")
	mount.fs.FlushAll(t.Context())
	if err := tree.Truncate("f", 0); err != nil {
		t.Fatal(err)
	}
	writeFile(t, tree, "f", "precious")
	mount.fs.FlushAll(t.Context())

	leftovers := mount.readLeftovers(dir)
	mount.stop()
	if err := mount.manager.EndJournal(t.Context()); err != nil {
		t.Fatal(err)
	}

	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, mount.otherMount(), "f"); got != "precious" {
		t.Errorf("f is %q", got)
	}
}

// Journal records from an earlier run of the machine may have gaps. They must not replace newer, synced bytes.
func TestJournalOfAnotherBootIsIgnored(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "f", "old-old")
	_, leftovers, err := journal.Open(dir, 99, journal.Options{Boot: fixedBoot("another")})
	if err != nil {
		t.Fatal(err)
	}

	mount.fs.FlushAll(t.Context())
	overwriteFile(t, tree, "f", "NEW-NEW", 0)
	mount.fs.FlushAll(t.Context())

	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, mount.otherMount(), "f"); got != "NEW-NEW" {
		t.Errorf("f is %q", got)
	}
}

// A daemon is killed between a commit and the record that revokes the bytes it covers. The commit itself revokes them.
func TestCommitRevokesEarlierRecords(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "f", "old-old")
	overwriteFile(t, tree, "f", "NEW-NEW", 0)
	mount.fs.FlushAll(t.Context())

	leftovers := mount.readLeftovers(dir)
	for i := range leftovers {
		var withoutRevokes []journal.Record
		for _, rec := range leftovers[i].Records {
			if rec.Kind != writeback.KindRevoke {
				withoutRevokes = append(withoutRevokes, rec)
			}
		}
		leftovers[i].Records = withoutRevokes
	}

	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, mount.otherMount(), "f"); got != "NEW-NEW" {
		t.Errorf("f is %q", got)
	}
}

// A later commit of other parts of a file does not revoke journaled bytes of a closed file.
func TestPartialCommitKeepsJournaledBytes(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	mount.startJournaledTree(t)
	// This file system does not flush in the background.
	manualFS := mount.newFS()
	tree := subtree{fstest.Paths(manualFS), "own"}

	writeFile(t, tree, "f", "kept")
	f, err := tree.Open("f", fstest.Flags{Write: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(make([]byte, 4<<20), 4<<20); err != nil {
		t.Fatal(err)
	}

	leftovers := mount.readLeftovers(dir)
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, subtree{fstest.Paths(successor.fs), "own"}, "f"); !strings.HasPrefix(got, "kept") ||
		len(got) != 8<<20 {
		t.Errorf("after the crash %d bytes, %.4q first", len(got), got)
	}
}

// A daemon dies just after the log has accepted synced bytes. The next one must not write older, journaled bytes over
// them.
func TestJournaledBytesDoNotReplaceSyncedOnes(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	writeFile(t, tree, "f", "closed")
	// The log has the file; its bytes are only in the journal.
	if err := mount.manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}

	var leftovers []journal.Leftover
	mount.log.mu.Lock()
	mount.log.afterOp = func(op meta.Op) {
		if _, ok := op.(meta.Commit); ok && leftovers == nil {
			leftovers = mount.readLeftovers(dir) // the daemon dies here
		}
	}
	mount.log.mu.Unlock()

	f, err := tree.Open("f", fstest.Flags{Write: true})
	if err == nil {
		_, err = f.WriteAt([]byte("SYNCED"), 0)
	}
	if err = errors.Join(err, f.Sync()); err != nil {
		t.Fatal(err)
	}
	if leftovers == nil {
		t.Fatal("the commit did not come without a batch")
	}

	mount.stop()
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, subtree{fstest.Paths(successor.fs), "own"}, "f"); got != "SYNCED" {
		t.Errorf("after the crash %q", got)
	}
}

// Journaled bytes are committed before later changes.
func TestRedoCommitsBytesBeforeLaterChanges(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.startJournaledTree(t)
	mount.log.freeze()
	writeFile(t, tree, "f", "0123456789")
	mount.fs.FlushAll(shortContext(t)) // the commit is queued
	overwriteFile(t, tree, "f", "ABCDEFGHIJ", 0)
	if err := tree.Truncate("f", 5); err != nil {
		t.Fatal(err)
	}
	if got := readText(t, tree, "f"); got != "ABCDE" {
		t.Fatal(got)
	}

	leftovers := mount.readLeftovers(dir)
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, subtree{fstest.Paths(successor.fs), "own"}, "f"); got != "ABCDE" {
		t.Errorf("after the crash %q", got)
	}
}

// fillDrive fills the drive while the returned value is true.
func (m *mountFixture) fillDrive() *atomic.Bool {
	var full atomic.Bool
	full.Store(true)
	m.blocks.OnWrite = func([]byte) error {
		if full.Load() {
			return fault.NoSpace
		}
		return nil
	}
	return &full
}

// Redo sets the attributes that the dead daemon had set, unless another mount has changed some since.
// Here the journal is from before level.Homes.
func TestRedoKeepsAttributesSetByAnotherMount(t *testing.T) {
	dir := t.TempDir()
	mount := newMountAtLevel(t, dir, level.Safety)
	tree := mount.startJournaledTree(t)
	names := []string{"secret", "plain"}
	for _, name := range names {
		writeFile(t, tree, name, "old")
	}
	mount.fs.FlushAll(t.Context())

	mount.log.freeze()
	for _, name := range names {
		if err := tree.Chmod(name, 0o640); err != nil {
			t.Fatal(err)
		}
	}

	leftovers := mount.readLeftovers(dir) // SIGKILL
	time.Sleep(200 * time.Millisecond)    // less than a lease, after which other mounts can change the files
	otherLog, err := mount.log.Local.Join(77, 1)
	if err != nil {
		t.Fatal(err)
	}
	other := subtree{fstest.Paths(newPlainFS(otherLog, mount.blocks, vfs.Options{})), "own"}
	if err := other.Chmod("secret", 0o600); err != nil {
		t.Fatal(err)
	}

	raiseFormatLevel(t, otherLog, level.Homes)
	replayJournal(t, mount.startSuccessor(""), leftovers)
	for name, want := range map[string]uint32{"secret": 0o600, "plain": 0o640} {
		if st, err := other.Stat(name); err != nil || st.Perm != want {
			t.Errorf("%s has mode %o, want %o (%v)", name, st.Perm, want, err)
		}
	}
}

// A closed file stays in the journal when it has too many dirty bytes for a new record.
func TestClosedBytesSurviveTruncationAndCrash(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "first", "")
	must(t, mount.manager.BeginJournal(t.Context(), mount.log.Session()))

	writeFile(t, tree, "f", "closed")
	st, _ := tree.Stat("f")
	opened, err := mount.fs.Open(t.Context(), meta.Ino(st.Ino), vfs.OpenMode{Read: true, Write: true})
	must(t, err)
	_, err = mount.fs.Write(t.Context(), opened.Handle, 1000, []byte(strings.Repeat("x", 600<<10)), false)
	must(t, err)
	_, err = mount.fs.Fsetattr(t.Context(), opened.Handle, meta.SetAttr{Mask: meta.SetSize, Size: 600 << 10})
	must(t, err)

	leftovers := mount.readLeftovers(dir) // SIGKILL
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, subtree{fstest.Paths(successor.fs), "own"}, "f"); !strings.HasPrefix(got, "closed") {
		t.Errorf("after the crash the closed file has %d bytes", len(got))
	}
}

// After a crash a file is as before its truncation, or as after it.
func TestTruncationIsAtomicAcrossACrash(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "0123456789")
	must(t, mount.manager.BeginJournal(t.Context(), mount.log.Session()))
	mount.fs.FlushAll(t.Context())
	must(t, mount.manager.WaitLogged(t.Context()))

	overwriteFile(t, tree, "f", "tail", 10) // the close is delayed
	st, _ := tree.Stat("f")
	mount.manager.MarkEnding(meta.Ino(st.Ino)) // as Recall does: another mount looks at the file

	var leftovers []journal.Leftover
	mount.log.mu.Lock()
	mount.log.afterOp = func(op meta.Op) {
		if s, ok := op.(meta.SetAttr); ok && s.Mask&meta.SetSize != 0 && leftovers == nil {
			leftovers = mount.readLeftovers(dir) // SIGKILL while the truncation waits for its release
		}
	}
	mount.log.mu.Unlock()

	must(t, tree.Truncate("f", 0))
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := readText(t, subtree{fstest.Paths(successor.fs), "own"}, "f"); got != "" && got != "0123456789tail" {
		t.Errorf("after the crash %q: neither from before the truncation nor from after it", got)
	}
}
