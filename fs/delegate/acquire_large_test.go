package delegate_test

import (
	"fmt"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
)

// removeInOrder removes the first files of the directory "old", and returns how many removals waited for the log.
func removeInOrder(t *testing.T, p *resident, count int) (waited int) {
	t.Helper()
	tree := below{fstest.Paths(p.fs), "old"}
	for i := range count {
		began := time.Now()
		must(t, tree.Remove(fmt.Sprint(i)))
		if time.Since(began) > 0 {
			waited++
		}
	}
	return waited
}

func TestRemovalsInALargeOldDirectoryRarelyWait(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files, removed = 6 * meta.ListMax, 600
		w := newTown(t, 1, 2)
		w.begin()
		remover, other := w.mounts[0], w.mounts[1]
		old(t, remover.log, files)

		waited := removeInOrder(t, remover, removed)

		if waited > removed/10 {
			t.Errorf("%d of %d removals waited for the log", waited, removed)
		}
		if names, err := fstest.Paths(other.fs).List("old"); err != nil || len(names) != files-removed {
			t.Errorf("another mount sees %d entries, %v", len(names), err)
		}
	})
}

func TestOnlyAPartOfAHugeDirectoryIsAcquired(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files, share = 6 * meta.ListMax, 2 * meta.ListMax
		w := newTown(t, 1, 2)
		remover := w.mounts[0]
		remover.m.SetDelegatedMax(2 * share)
		w.begin()
		dir := old(t, remover.log, files)

		removeInOrder(t, remover, 100)

		if count := remover.m.CountDelegatedIn(dir); count < share/2 || count > share+meta.ListMax {
			t.Errorf("%d files are delegated, want about %d", count, share)
		}
		if w.acquires > 10 {
			t.Errorf("%d acquires, so delegations have ended and begun again", w.acquires)
		}
	})
}
