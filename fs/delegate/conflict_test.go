package delegate_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// lateMount is a mount that loses its delegations while the log lacks some of its changes.
type lateMount struct {
	*mountFixture
	fstest.Tree
	files *vfs.FS // without flushes in the background
	dir   string
	crash bool // its daemon dies, and the next one replays the journal
}

func forEachLateMount(t *testing.T, name string, test func(*testing.T, lateMount)) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", crash ", crash), func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				dir := t.TempDir()
				r := newMount(t, dir)
				synctest.Wait() // until its goroutines run
				r.startJournaledTree(t)
				fs := r.newFS()
				test(t, lateMount{r, subtree{fstest.Paths(fs), "own"}, fs, dir, crash})
			})
		})
	}
}

// deliverLate ends the delegations, lets another mount work, and then sends the changes. It returns the other mount.
func (s lateMount) deliverLate(t *testing.T, meanwhile func(other fstest.Tree, log meta.Store)) fstest.Tree {
	ctx := t.Context()
	_, err := s.log.Local.Apply(ctx, meta.EndDelegation{Session: s.log.Session()})
	must(t, err)
	two, err := s.log.Local.Join(77, 1)
	must(t, err)
	fs := newPlainFS(two, s.blocks, vfs.Options{})
	other := subtree{fstest.Paths(fs), "own"}
	meanwhile(other, two)

	if s.crash {
		next := s.startSuccessor(s.dir)
		replayJournal(t, next, next.leftovers)
		return other
	}

	s.log.setPaused(false)
	_ = s.manager.WaitLogged(ctx) // it may report the refusals
	s.files.LoseDelegations()
	s.files.FlushAll(ctx)
	// A copy that begins while the overlay still has the refused batch fails, and is repeated after a second.
	time.Sleep(1500 * time.Millisecond)
	s.stop() // waits for the conflict copies
	return other
}

// Two machines write one file. Both versions stay, however far the earlier one had come.
func TestOvertakenFileGetsAConflictCopy(t *testing.T) {
	for _, unsent := range []string{"bytes", "commit", "name and bytes", "name and commit"} {
		forEachLateMount(t, unsent, func(t *testing.T, s lateMount) {
			older := strings.Repeat("older", 400)
			named := !strings.HasPrefix(unsent, "name")
			writeFile(t, s, "f.conflict-1.txt", "taken")
			if named {
				writeFile(t, s, "f.txt", "")
			}
			s.files.FlushAll(t.Context())

			s.log.freeze()
			if named {
				overwriteFile(t, s, "f.txt", older, 0)
			} else {
				writeFile(t, s, "f.txt", older)
			}
			must(t, s.Chmod("f.txt", 0o600))
			if strings.HasSuffix(unsent, "commit") {
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				s.files.FlushAll(ended) // does not wait for the log
				if ino := inoOf(t, s, "f.txt"); s.files.Unflushed(ino) {
					t.Fatal("the commit is not queued")
				}
			}

			other := s.deliverLate(t, func(other fstest.Tree, _ meta.Store) { writeFile(t, other, "f.txt", "newer") })
			for name, want := range map[string]string{
				"f.txt":            "newer",
				"f.conflict-1.txt": "taken",
				"f.conflict-2.txt": older,
			} {
				if got := readText(t, other, name); got != want {
					t.Errorf("%s has %.20q, want %.20q", name, got, want)
				}
			}
			for name, private := range map[string]bool{"f.txt": named, "f.conflict-2.txt": true} {
				if st, err := other.Stat(name); err != nil || (st.Perm == 0o600) != private {
					t.Errorf("%s has mode %o (%v)", name, st.Perm, err)
				}
			}
		})
	}
}

// A late chmod yields only to other rights. Bytes of others never become setuid.
func TestLateChmodOutlastsOtherChanges(t *testing.T) {
	forEachLateMount(t, "chmod", func(t *testing.T, s lateMount) {
		modes := map[string]uint32{"written": 0o700, "touched": 0o4700, "delayed": 0o4700, "set": 0o400}
		for _, name := range []string{"written", "touched", "set"} {
			writeFile(t, s, name, "old")
		}
		s.files.FlushAll(t.Context())
		writeFile(t, s, "delayed", "old")
		must(t, s.manager.WaitLogged(t.Context()))

		s.log.freeze()
		for name := range modes {
			var mount fstest.Tree = subtree{fstest.Paths(s.fs), "own"} // has no closed files, so it queues ops
			if name == "delayed" {
				mount = s
			}
			must(t, mount.Chmod(name, 0o640))
			must(t, mount.Chmod(name, 0o4700))
		}

		other := s.deliverLate(t, func(other fstest.Tree, log meta.Store) {
			overwriteFile(t, other, "written", "new", 0)
			must(t, other.Chmod("set", 0o400))
			for name := range modes {
				_, err := log.Apply(t.Context(), meta.SetAttr{Ino: inoOf(t, other, name), Mask: meta.SetMtime, Time: 1})
				must(t, err)
			}
		})

		for name, want := range modes {
			if st, err := other.Stat(name); err != nil || st.Perm != want {
				t.Errorf("%s has mode %o, want %o (%v)", name, st.Perm, want, err)
			}
		}
	})
}

// The late commit has stored extents, and its file is gone or has no name.
func TestCommitOfARemovedFileIsRescued(t *testing.T) {
	for _, reaped := range []bool{false, true} {
		forEachLateMount(t, fmt.Sprint("reaped ", reaped), func(t *testing.T, s lateMount) {
			late := strings.Repeat("late", 4000)
			writeFile(t, s, "f", "")
			s.files.FlushAll(t.Context())

			s.log.freeze()
			overwriteFile(t, s, "f", late, 0)
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			s.files.FlushAll(ended) // queues the commit

			other := s.deliverLate(t, func(other fstest.Tree, log meta.Store) {
				ino := inoOf(t, other, "f")
				must(t, other.Remove("f"))
				if reaped {
					_, err := log.Apply(t.Context(), meta.ReapOrphans{Inos: []meta.Ino{ino}})
					must(t, err)
				}
			})

			if got := readText(t, other.(subtree).Tree, fstest.LostFound+"/f"); got != late {
				t.Errorf("the copy has %.20q", got)
			}
		})
	}
}
