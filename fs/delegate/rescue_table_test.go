package delegate_test

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// rescueScenario is one way in which the bytes of a closed file miss that file.
type rescueScenario struct {
	cause       string
	queued      bool          // their commit was queued; otherwise only the journal has them
	refusal     error         // of all writes to the drive, for some time
	refusalTime time.Duration // that time
}

// Each cause meets a full drive, and a crash after each entry that the rescue adds to the log.
func TestConfirmedBytesAreRescuedIntoExactlyOneCopy(t *testing.T) {
	for _, cause := range []string{"overwritten", "removed", "refused", "power cut"} {
		for _, queued := range []bool{false, true} {
			for _, refusal := range []error{nil, fault.NoSpace} {
				m := rescueScenario{cause, queued, refusal, 2 * time.Second}
				t.Run(fmt.Sprintf("%s, queued %v, %v", cause, queued, refusal), func(t *testing.T) {
					for step, crashed := 1, true; crashed && !t.Failed(); step += testenv.ByTier(2, 1, 1) {
						clocktest.Run(t, func(t *testing.T) { crashed = m.run(t, step) })
					}
				})
			}
		}
	}
}

func TestRescueRetriesThroughALongOutage(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		rescueScenario{"overwritten", true, fault.Other, 15 * time.Minute}.run(t, 0)
	})
}

var confirmedText = strings.Repeat("late", 4000)

// run reports whether the rescue had so many steps that its daemon has crashed.
func (s rescueScenario) run(t *testing.T, crashAt int) (crashed bool) {
	dir := t.TempDir()
	r := newMount(t, dir)
	var refusal atomic.Pointer[error]
	refuse := func(err error) { refusal.Store(&err) }
	refuse(nil)
	r.blocks.OnWrite = func(data []byte) error {
		if strings.HasPrefix(string(data), "late") {
			return *refusal.Load()
		}
		return nil
	}

	top := s.causeConflict(t, r, refuse)
	session := r.log.Session()
	if s.cause == "power cut" {
		dir = copyJournalDir(t, dir)
		r = r.startSuccessor(dir)
		r.journal.KeepForRescue()
		must(t, r.journal.Forget())
	}

	refuse(s.refusal)
	remains := crashAfter(t, r, dir, crashAt)
	r.fs.LoseDelegations()

	work := func(d time.Duration) (owed bool) {
		for {
			var err error
			if s.cause == "power cut" {
				err = rescueUnsealed(t, r, session)
			}
			time.Sleep(d)
			synctest.Wait()
			if len(remains) == 0 {
				return err != nil || r.manager.OwesCopies() || r.fs.JournalWaitsForRoom() // as status asks
			}
			r = r.startSuccessor(<-remains)
			crashed = true
			synctest.Wait()
			replayJournal(t, r, r.leftovers)
		}
	}

	if owed := work(s.refusalTime); !owed && len(s.findCopies(t, top)) == 0 {
		t.Errorf("crash at %d: the bytes have no copy, and do not count as waiting", crashAt)
	}

	refuse(nil)
	owed := work(40 * time.Second)
	if copies := s.findCopies(t, top); owed || len(copies) != 1 {
		t.Errorf("crash at %d: the bytes are in %q; waiting: %v", crashAt, copies, owed)
	}
	if s.cause != "removed" && readText(t, top, "own/f") != "newer" {
		t.Errorf("crash at %d: the newer bytes are gone", crashAt)
	}
	return crashed
}

// causeConflict closes own/f while the log is away, and lets another mount work. It returns that mount.
func (s rescueScenario) causeConflict(t *testing.T, r *mountFixture, refuse func(error)) fstest.Tree {
	synctest.Wait()
	tree := r.startJournaledTree(t)
	if s.cause != "refused" {
		writeFile(t, tree, "f", "")
		r.fs.FlushAll(t.Context())
	}

	r.log.freeze()
	if s.cause == "refused" { // the other mount will take the name
		writeFile(t, tree, "f", "")
	}

	if !s.queued {
		refuse(fault.Unreachable)
	}
	overwriteFile(t, tree, "f", confirmedText, 0)
	time.Sleep(300 * time.Millisecond) // the delayed flush

	top, _ := r.joinRival(t)
	if s.cause == "removed" {
		must(t, top.Remove("own/f"))
	} else {
		writeFile(t, top, "own/f", "newer")
	}
	return top
}

// findCopies returns the files with the confirmed bytes. No copy may be unfinished. A refused file is no copy: it gets
// another name first, and then its bytes.
func (s rescueScenario) findCopies(t *testing.T, top fstest.Tree) (paths []string) {
	for _, dir := range []string{"own", fstest.LostFound} {
		names, _ := top.List(dir) // it may not exist
		for _, name := range names {
			switch p := dir + "/" + name; {
			case readText(t, top, p) == confirmedText:
				paths = append(paths, p)
			case p == "own/f", p == "own/first", s.cause == "refused" && p == "own/f.conflict-1":
			default:
				t.Errorf("%s is an unfinished copy", p)
			}
		}
	}
	return paths
}

// copyJournalDir returns a copy of a journal's directory.
func copyJournalDir(t *testing.T, dir string) string {
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Error(err)
	}
	return to
}

// crashAfter opens the log for so many entries. The result then gets the journal as it was at that moment.
func crashAfter(t *testing.T, r *mountFixture, dir string, entries int) <-chan string {
	remains := make(chan string, 1)
	var seen atomic.Int64
	step := func() {
		if seen.Add(1) == int64(entries) {
			r.log.die()
			remains <- copyJournalDir(t, dir)
		}
	}
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.afterBatch = step
	r.log.afterOp = func(meta.Op) { step() }
	r.log.paused = false
	return remains
}

// rescueUnsealed is one try of a daemon after a power cut.
func rescueUnsealed(t *testing.T, r *mountFixture, session uint64) error {
	left, err := r.journal.ReadUnsealed(session)
	must(t, err)
	files, err := r.manager.UnsentFilesIn(left, r.fs)
	for _, s := range files {
		err = cmp.Or(err, r.journal.RescueOnce(session, s.Key, func() error {
			_, _, err := r.fs.Rescue(t.Context(), s.Ino, s.Label, s.Changes)
			return err
		}))
	}
	return err
}
