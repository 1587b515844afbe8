package delegate_test

import (
	"fmt"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/fs/meta"
)

// oldJournal is a mount of level.Safety that has died with unsent changes of a file. Another mount wrote that file
// before this one acquired it.
type oldJournal struct {
	*mountFixture
	dir   string
	ino   meta.Ino
	other meta.Store
}

func newOldJournal(t *testing.T) oldJournal {
	dir := t.TempDir()
	ctx := t.Context()
	mount := newMountAtLevel(t, dir, level.Safety)
	tree := mount.startJournaledTree(t)
	ino := inoOf(t, tree, "first")
	mount.fs.FlushAll(ctx)
	other, err := mount.log.Local.Join(77, 1)
	must(t, err)
	apply := func(store meta.Store, op meta.Op) {
		_, err := store.Apply(ctx, op)
		must(t, err)
	}

	now := meta.Time(time.Now().UnixNano())
	endDelegations := meta.EndDelegation{Session: mount.log.Session()}
	mount.log.freeze()
	must(t, tree.Chmod("first", 0o600))
	must(t, tree.Chtimes("first", 1e9))

	// The log gets the events that precede these changes only now, which spares the test a second manager.
	apply(mount.log.Local, endDelegations)
	apply(other, meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: 5, Time: now})
	apply(mount.log.Local, meta.AcquireDelegations{Inos: []meta.Ino{ino}})
	apply(mount.log.Local, endDelegations)
	return oldJournal{mount, dir, ino, other}
}

// replayAndStat replays the journal, and returns its file.
func (j oldJournal) replayAndStat(t *testing.T) meta.Inode {
	successor := j.startSuccessor(j.dir)
	replayJournal(t, successor, successor.leftovers)
	v := meta.NewView(successor.log.Newest())
	defer v.Close()
	st, err := v.Stat(j.ino)
	must(t, err)
	return st
}

func TestOldJournalIsReplayedWholeAfterARaise(t *testing.T) {
	for _, format := range []uint32{level.Safety, level.Floor, level.Newest} {
		t.Run(fmt.Sprint("level ", format), func(t *testing.T) {
			old := newOldJournal(t)
			if format > level.Safety {
				raiseFormatLevel(t, old.log.Local, format)
			}

			st := old.replayAndStat(t)

			if st.Mode != 0o600 || st.Mtime != 1e9 || st.Size != 5 {
				t.Errorf("mode %o, mtime %d, size %d; want 600, 1000000000, 5", st.Mode, st.Mtime, st.Size)
			}
		})
	}
}

// The other mount's clock is behind, so only the marks of the inode show its change.
func TestOldJournalYieldsToAChmodAfterTheRaise(t *testing.T) {
	old := newOldJournal(t)
	raiseFormatLevel(t, old.log.Local, level.Floor)
	past := meta.Time(time.Now().Add(-time.Minute).UnixNano())
	_, err := old.other.Apply(t.Context(), meta.SetAttr{Ino: old.ino, Mask: meta.SetMode, Mode: 0o400, Time: past})
	must(t, err)

	if st := old.replayAndStat(t); st.Mode != 0o400 {
		t.Errorf("mode %o, want 400", st.Mode)
	}
}
