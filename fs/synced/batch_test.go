package synced

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// The link is idle during the syncs and renames of a batch, unless further drafts are under way.
func TestFirstCopyDraftsAheadAndSyncsEachDraft(t *testing.T) {
	const files = 40
	sim := newSimulation(t, 1)
	sim.syncUntilIdle()
	sim.a.pair.batchSteps = 4
	for pair := range slices.Chunk(manyFiles("d", files), 2) {
		sim.a.write(pair[0], pair[1])
	}

	synced := map[string]bool{}
	var drafts, renames, idleRenames int
	sim.hook = func(c *treeCall) {
		if c.side != drive || !sim.a.pair.ownsTempFile(path.Base(c.path)) {
			return
		}
		switch c.op {
		case "create":
			drafts++
		case "sync":
			synced[c.path] = true
		case "rename":
			sim.require(synced[c.path], "%s gets its name without a sync", c.to)
			renames++
			if drafts < files && drafts == len(synced) {
				idleRenames++
			}
		}
	}
	sim.must(sim.a.runRound())

	sim.require(drafts == files && renames == files, "%d drafts and %d renames, want %d", drafts, renames, files)
	sim.require(idleRenames == 0, "%d renames without a draft under way, want none", idleRenames)
	sim.converge()
}

func TestFailedBatchRemovesTheDraftsOfTheNext(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.syncUntilIdle()
	sim.a.pair.batchSteps = 2
	for pair := range slices.Chunk(manyFiles(".", 10), 2) {
		sim.a.write(path.Clean(pair[0]), pair[1])
	}

	sim.hook = func(c *treeCall) {
		if c.isMutation() && strings.HasPrefix(c.path, basePath) {
			c.err = errMachineOff
		}
	}
	sim.require(sim.a.runRound() != nil, "the round has not failed")

	sim.drive.root.walk(".", func(name string, _ *memInode) {
		sim.require(!sim.a.pair.ownsTempFile(path.Base(name)), "the draft %s is left", name)
	})
	sim.converge()
}
