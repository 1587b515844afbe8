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
func removeInOrder(t *testing.T, mount *simulatedMount, count int) (waited int) {
	t.Helper()
	tree := subtree{fstest.Paths(mount.fs), "old"}
	for i := range count {
		start := time.Now()
		must(t, tree.Remove(fmt.Sprint(i)))
		if time.Since(start) > 0 {
			waited++
		}
	}
	return waited
}

func TestRemovalsInLargeExistingDirectoryRarelyWait(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files, removed = 6 * meta.ListMax, 600
		sim := newSimulatedCluster(t, 1, 2)
		sim.start()
		remover, other := sim.mounts[0], sim.mounts[1]
		makeExistingDir(t, remover.log, files)

		waited := removeInOrder(t, remover, removed)

		if waited > removed/10 {
			t.Errorf("%d of %d removals waited for the log", waited, removed)
		}
		if names, err := fstest.Paths(other.fs).List("old"); err != nil || len(names) != files-removed {
			t.Errorf("another mount sees %d entries, %v", len(names), err)
		}
	})
}

func TestHugeDirectoryIsOnlyPartlyAcquired(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files, share = 6 * meta.ListMax, 2 * meta.ListMax
		sim := newSimulatedCluster(t, 1, 2)
		remover := sim.mounts[0]
		remover.manager.SetDelegatedMax(2 * share)
		sim.start()
		dir := makeExistingDir(t, remover.log, files)

		removeInOrder(t, remover, 100)

		if count := remover.manager.CountDelegatedIn(dir); count < share/2 || count > share+meta.ListMax {
			t.Errorf("%d files are delegated, want about %d", count, share)
		}
		if sim.acquires > 10 {
			t.Errorf("%d acquires, so delegations have ended and begun again", sim.acquires)
		}
	})
}
