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
	manualFS *vfs.FS // without flushes in the background
	dir      string
	crash    bool // its daemon dies, and the next one replays the journal
}

func forEachLateMount(t *testing.T, name string, test func(*testing.T, lateMount)) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", crash ", crash), func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				dir := t.TempDir()
				mount := newMount(t, dir)
				synctest.Wait() // until its goroutines run
				mount.startJournaledTree(t)
				fs := mount.newFS()
				test(t, lateMount{mount, subtree{fstest.Paths(fs), "own"}, fs, dir, crash})
			})
		})
	}
}

// deliverLate ends the delegations, lets another mount work, and then sends the changes. It returns the other mount.
func (m lateMount) deliverLate(t *testing.T, meanwhile func(other fstest.Tree, log meta.Store)) fstest.Tree {
	ctx := t.Context()
	_, err := m.log.Local.Apply(ctx, meta.EndDelegation{Session: m.log.Session()})
	must(t, err)
	otherLog, err := m.log.Local.Join(77, 1)
	must(t, err)
	fs := newPlainFS(otherLog, m.blocks, vfs.Options{})
	other := subtree{fstest.Paths(fs), "own"}
	meanwhile(other, otherLog)

	if m.crash {
		successor := m.startSuccessor(m.dir)
		replayJournal(t, successor, successor.leftovers)
		return other
	}

	m.log.setPaused(false)
	_ = m.manager.WaitLogged(ctx) // it may report the refusals
	m.manualFS.LoseDelegations()
	m.manualFS.FlushAll(ctx)
	// A copy that begins while the overlay still has the refused batch fails, and is repeated after a second.
	time.Sleep(1500 * time.Millisecond)
	m.stop() // waits for the conflict copies
	return other
}

// Two machines write one file. Both versions stay, however far the earlier one had come.
func TestOvertakenFileGetsAConflictCopy(t *testing.T) {
	for _, unsent := range []string{"bytes", "commit", "name and bytes", "name and commit"} {
		forEachLateMount(t, unsent, func(t *testing.T, mount lateMount) {
			olderText := strings.Repeat("older", 400)
			nameLogged := !strings.HasPrefix(unsent, "name")
			writeFile(t, mount, "f.conflict-1.txt", "taken")
			if nameLogged {
				writeFile(t, mount, "f.txt", "")
			}
			mount.manualFS.FlushAll(t.Context())

			mount.log.freeze()
			if nameLogged {
				overwriteFile(t, mount, "f.txt", olderText, 0)
			} else {
				writeFile(t, mount, "f.txt", olderText)
			}
			must(t, mount.Chmod("f.txt", 0o600))
			if strings.HasSuffix(unsent, "commit") {
				canceledCtx, cancel := context.WithCancel(t.Context())
				cancel()
				mount.manualFS.FlushAll(canceledCtx) // does not wait for the log
				if ino := inoOf(t, mount, "f.txt"); mount.manualFS.Unflushed(ino) {
					t.Fatal("the commit is not queued")
				}
			}

			other := mount.deliverLate(t, func(other fstest.Tree, _ meta.Store) {
				writeFile(t, other, "f.txt", "newer")
			})
			for name, want := range map[string]string{
				"f.txt":            "newer",
				"f.conflict-1.txt": "taken",
				"f.conflict-2.txt": olderText,
			} {
				if got := readText(t, other, name); got != want {
					t.Errorf("%s has %.20q, want %.20q", name, got, want)
				}
			}
			for name, private := range map[string]bool{"f.txt": nameLogged, "f.conflict-2.txt": true} {
				if st, err := other.Stat(name); err != nil || (st.Perm == 0o600) != private {
					t.Errorf("%s has mode %o (%v)", name, st.Perm, err)
				}
			}
		})
	}
}

// A late chmod yields only to another chmod. Bytes that another mount wrote never become setuid.
func TestLateChmodOutlastsOtherChanges(t *testing.T) {
	forEachLateMount(t, "chmod", func(t *testing.T, mount lateMount) {
		modes := map[string]uint32{"written": 0o700, "touched": 0o4700, "delayed": 0o4700, "set": 0o400}
		for _, name := range []string{"written", "touched", "set"} {
			writeFile(t, mount, name, "old")
		}
		mount.manualFS.FlushAll(t.Context())
		writeFile(t, mount, "delayed", "old")
		must(t, mount.manager.WaitLogged(t.Context()))

		mount.log.freeze()
		for name := range modes {
			var tree fstest.Tree = subtree{fstest.Paths(mount.fs), "own"} // has no closed files, so it queues ops
			if name == "delayed" {
				tree = mount
			}
			must(t, tree.Chmod(name, 0o640))
			must(t, tree.Chmod(name, 0o4700))
		}

		other := mount.deliverLate(t, func(other fstest.Tree, log meta.Store) {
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
		forEachLateMount(t, fmt.Sprint("reaped ", reaped), func(t *testing.T, mount lateMount) {
			lateText := strings.Repeat("late", 4000)
			writeFile(t, mount, "f", "")
			mount.manualFS.FlushAll(t.Context())

			mount.log.freeze()
			overwriteFile(t, mount, "f", lateText, 0)
			canceledCtx, cancel := context.WithCancel(t.Context())
			cancel()
			mount.manualFS.FlushAll(canceledCtx) // queues the commit

			other := mount.deliverLate(t, func(other fstest.Tree, log meta.Store) {
				ino := inoOf(t, other, "f")
				must(t, other.Remove("f"))
				if reaped {
					_, err := log.Apply(t.Context(), meta.ReapOrphans{Inos: []meta.Ino{ino}})
					must(t, err)
				}
			})

			if got := readText(t, other.(subtree).Tree, fstest.LostFound+"/f"); got != lateText {
				t.Errorf("the copy has %.20q", got)
			}
		})
	}
}
