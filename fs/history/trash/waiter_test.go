package trash

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
)

// createInline creates a file whose few bytes are in the metadata.
func (f *driveFixture) createInline(p string) {
	f.t.Helper()
	f.create(0, 0o644, p)
	const text = "4711\n"
	extents := []extent.Extent{extent.NewInline(1, text)}
	f.mustApply(meta.Commit{Ino: f.stat(p).Ino, End: int64(len(text)), Synced: true, Extents: extents})
}

func TestOnlyDropsOfStoredBlocksProlongAWait(t *testing.T) {
	for name, c := range map[string]struct {
		level    uint32
		create   func(*driveFixture)
		prolongs bool
	}{
		"empty file":    {level.Cooperation, func(d *driveFixture) { d.create(0, 0o644, "/f") }, false},
		"directory":     {level.Cooperation, func(d *driveFixture) { d.create(0, 0o755, "/f/") }, false},
		"inline file":   {level.Cooperation, func(d *driveFixture) { d.createInline("/f") }, false},
		"stored file":   {level.Cooperation, func(d *driveFixture) { d.createWithSize("/f", 1) }, true},
		"earlier level": {level.SafeDefaults, func(d *driveFixture) { d.create(0, 0o644, "/f") }, true},
		"further name": {level.Cooperation, func(d *driveFixture) {
			d.mustApply(meta.Link{Ino: d.stat("/film").Ino, Dir: meta.Root, Name: "f"})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) {
				drive := newDriveFixtureAtLevel(t, c.level)
				drive.createWithSize("/film", 1)
				replaceEntry := func() {
					drive.now = time.Now()
					drive.emptyAs(0, "/")
					c.create(drive)
					drive.remove("/f")
				}
				replaceEntry()
				replaceEntry()

				start := time.Now()
				view := func() (*meta.StateView, error) { return meta.NewView(drive.Machine().At(0)), nil }
				waiter := RoomWaiter{View: view, Propose: drive.Apply, Refusal: &FailedEvictionCache{}, Bytes: mib}
				for waiter.Await(t.Context()) {
					replaceEntry()
				}

				if waited := time.Since(start); (c.prolongs && waited < awaitMax) || (!c.prolongs && waited > 0) {
					t.Errorf("the write has waited for %v", waited)
				}
			})
		})
	}
}

func TestInlineCountSurvivesFilesOfEarlierLevels(t *testing.T) {
	drive := newDriveFixtureAtLevel(t, level.SafeDefaults)
	checkInline := func(after string, want uint64) {
		t.Helper()
		trash, err := drive.view().Trash()
		drive.must(err)
		if trash.InlineBlocks != want {
			t.Errorf("after %s: %d inline blocks, want %d", after, trash.InlineBlocks, want)
		}
	}

	drive.createInline("/old")
	drive.remove("/old")
	checkInline("a removal at the earlier level", 0)

	_, err := drive.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Cooperation}))
	drive.must(err)
	drive.createInline("/new")
	drive.remove("/new")
	checkInline("a removal", 1)

	drive.emptyAs(0, "/")
	checkInline("the drop of both files", 0)
}
