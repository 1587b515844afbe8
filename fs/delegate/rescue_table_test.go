package delegate_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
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

// Each cause is combined with a full drive, and with a crash after each entry that the rescue adds to the log.
func TestConfirmedBytesAreRescuedIntoExactlyOneCopy(t *testing.T) {
	for _, cause := range []string{"overwritten", "removed", "refused", "power cut"} {
		for _, queued := range []bool{false, true} {
			for _, refusal := range []error{nil, fault.NoSpace} {
				scenario := rescueScenario{cause, queued, refusal, 2 * time.Second}
				t.Run(fmt.Sprintf("%s, queued %v, %v", cause, queued, refusal), func(t *testing.T) {
					for step, crashed := 1, true; crashed && !t.Failed(); step += testenv.ByTier(2, 1, 1) {
						clocktest.Run(t, func(t *testing.T) { crashed = scenario.run(t, step) })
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

// After a crash the journal can have one rescue twice. Both may find the same name free.
func TestRescueComparesTheFileThatTookItsName(t *testing.T) {
	for name, test := range map[string]struct{ winnerText, wantCopy string }{
		"same bytes":  {confirmedText, "f.conflict-1"},
		"other bytes": {strings.ToUpper(confirmedText), "f.conflict-2"},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				mount := newMount(t, t.TempDir())
				root := rescueScenario{cause: "overwritten", queued: true}.causeConflict(t, mount, nil)
				takeName := sync.OnceFunc(func() { writeFile(t, root, "own/f.conflict-1", test.winnerText) })
				mount.log.mu.Lock()
				mount.log.beforeOp = func(op meta.Op) {
					if _, isLink := op.(meta.Link); isLink {
						takeName()
					}
				}
				mount.log.mu.Unlock()

				mount.log.setPaused(false)
				mount.fs.LoseDelegations()
				time.Sleep(time.Minute)

				names, err := root.List("own")
				must(t, err)
				isOther := func(name string) bool { return readText(t, root, "own/"+name) != confirmedText }
				copies := slices.DeleteFunc(names, isOther)
				if pending := mount.manager.OwesCopies(); pending || !slices.Equal(copies, []string{test.wantCopy}) {
					t.Errorf("the bytes are in %q, want %s; waiting: %v", copies, test.wantCopy, pending)
				}
				if readText(t, root, "own/f.conflict-1") != test.winnerText {
					t.Error("the file that took the name has changed")
				}
			})
		})
	}
}

var confirmedText = strings.Repeat("late", 4000)

// run reports whether the rescue had so many steps that its daemon has crashed.
func (s rescueScenario) run(t *testing.T, crashAt int) (crashed bool) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	var refusal atomic.Pointer[error]
	setRefusal := func(err error) { refusal.Store(&err) }
	setRefusal(nil)
	mount.blocks.OnWrite = func(data []byte) error {
		if strings.HasPrefix(string(data), "late") {
			return *refusal.Load()
		}
		return nil
	}

	root := s.causeConflict(t, mount, setRefusal)
	session := mount.log.Session()
	if s.cause == "power cut" {
		dir = copyJournalDir(t, dir)
		mount = mount.startSuccessor(dir)
		mount.journal.KeepForRescue()
		must(t, mount.journal.Forget())
	}

	setRefusal(s.refusal)
	crashedJournal := crashAfter(t, mount, dir, crashAt)
	mount.fs.LoseDelegations()

	runRescue := func(d time.Duration) (pending bool) {
		for {
			var err error
			if s.cause == "power cut" {
				err = rescueUnsealed(t, mount, session)
			}
			time.Sleep(d)
			synctest.Wait()
			if len(crashedJournal) == 0 {
				return err != nil || mount.manager.OwesCopies() || mount.fs.JournalWaitsForRoom() // as status asks
			}
			mount = mount.startSuccessor(<-crashedJournal)
			crashed = true
			synctest.Wait()
			replayJournal(t, mount, mount.leftovers)
		}
	}

	if pending := runRescue(s.refusalTime); !pending && len(s.findCopies(t, root)) == 0 {
		t.Errorf("crash at %d: the bytes have no copy, and do not count as waiting", crashAt)
	}

	setRefusal(nil)
	pending := runRescue(40 * time.Second)
	if copies := s.findCopies(t, root); pending || len(copies) != 1 {
		t.Errorf("crash at %d: the bytes are in %q; waiting: %v", crashAt, copies, pending)
	}
	if s.cause != "removed" && readText(t, root, "own/f") != "newer" {
		t.Errorf("crash at %d: the newer bytes are gone", crashAt)
	}
	return crashed
}

// causeConflict closes own/f while the log is away, and lets another mount work. It returns that mount.
func (s rescueScenario) causeConflict(t *testing.T, mount *mountFixture, setRefusal func(error)) fstest.Tree {
	synctest.Wait()
	tree := mount.startJournaledTree(t)
	if s.cause != "refused" {
		writeFile(t, tree, "f", "")
		mount.fs.FlushAll(t.Context())
	}

	mount.log.freeze()
	if s.cause == "refused" { // the other mount will take the name
		writeFile(t, tree, "f", "")
	}

	if !s.queued {
		setRefusal(fault.Unreachable)
	}
	overwriteFile(t, tree, "f", confirmedText, 0)
	time.Sleep(300 * time.Millisecond) // the delayed flush

	root, _ := mount.joinRival(t)
	if s.cause == "removed" {
		must(t, root.Remove("own/f"))
	} else {
		writeFile(t, root, "own/f", "newer")
	}
	return root
}

// findCopies returns the files with the confirmed bytes. No copy may be unfinished. A refused file is no copy: it gets
// another name first, and then its bytes.
func (s rescueScenario) findCopies(t *testing.T, root fstest.Tree) (paths []string) {
	for _, dir := range []string{"own", fstest.LostFound} {
		names, _ := root.List(dir) // it may not exist
		for _, name := range names {
			switch p := dir + "/" + name; {
			case readText(t, root, p) == confirmedText:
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
	copyDir := t.TempDir()
	if err := os.CopyFS(copyDir, os.DirFS(dir)); err != nil {
		t.Error(err)
	}
	return copyDir
}

// crashAfter unpauses the log, and crashes the daemon after that many entries. The channel then gets a copy of the
// journal's directory.
func crashAfter(t *testing.T, mount *mountFixture, dir string, entries int) <-chan string {
	crashedJournal := make(chan string, 1)
	var seen atomic.Int64
	countEntry := func() {
		if seen.Add(1) == int64(entries) {
			mount.log.die()
			crashedJournal <- copyJournalDir(t, dir)
		}
	}
	mount.log.mu.Lock()
	defer mount.log.mu.Unlock()
	mount.log.afterBatch = countEntry
	mount.log.afterOp = func(meta.Op) { countEntry() }
	mount.log.paused = false
	return crashedJournal
}

// rescueUnsealed is one try of a daemon after a power cut.
func rescueUnsealed(t *testing.T, mount *mountFixture, session uint64) error {
	leftover, err := mount.journal.ReadUnsealed(session)
	must(t, err)
	files, err := mount.manager.UnsentFilesIn(leftover, mount.fs)
	for _, file := range files {
		err = cmp.Or(err, mount.journal.RescueOnce(session, file.Key, func() error {
			_, _, err := mount.fs.Rescue(t.Context(), file.Ino, file.Label, file.Changes)
			return err
		}))
	}
	return err
}
