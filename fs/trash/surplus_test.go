package trash

import (
	"testing"

	"dfs/fs/meta"
)

// Ann keeps three films of 10 MiB in her snapshots. Bob's thesis is the oldest entry of the trash.
func TestSnapshotsOverQuotaAreEvictedBeforeOthersTrash(t *testing.T) {
	for name, c := range map[string]struct {
		keep             string // Ann's trash
		quota, shortage  int64
		removed          bool // the directory of the snapshots
		trash, snapshots string
	}{
		"they fit":          {"off", 30, 5, false, "", "1 2 3 "},
		"one is enough":     {"off", 10, 5, false, "/thesis", "2 3 "},
		"two are needed":    {"off", 10, 15, false, "/thesis", "3 "},
		"only one is over":  {"off", 20, 15, false, "", "2 3 "},
		"removed directory": {"off", 10, 5, true, "/thesis", "2 3 "},
		"also in the trash": {"7d", 10, 5, false, "/ann/d/2 /ann/d/3 /thesis", "2 3 "},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newPurgerFixture(t)
			drive.createAndRemove(10, "/thesis")
			drive.create(1000, 0o755, "/ann/")
			keep, err := ParseRetention(c.keep)
			drive.must(err)
			drive.mustApply(meta.SetTrashRetention{Dir: drive.stat("/ann").Ino, Keep: keep})
			drive.mustApply(meta.SetQuota{Dir: drive.stat("/ann").Ino, MaxBytes: c.quota * mib, MaxFiles: meta.NoLimit})

			drive.create(1000, 0o755, "/ann/d/")
			for _, film := range []string{"1", "2", "3"} {
				drive.createWithSize("/ann/d/"+film, 10)
				drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/ann/d").Ino, Name: film, Owner: 1000})
				drive.remove("/ann/d/" + film)
			}
			if c.removed {
				drive.remove("/ann/d")
			}

			drive.reapOrphans()
			drive.causeShortage(c.shortage)
			drive.checkPurgeLeaves(c.trash)

			remaining, err := drive.view().Snapshots()
			got := ""
			for _, s := range remaining {
				got += s.Name + " "
			}
			drive.must(err)
			if got != c.snapshots {
				t.Errorf("the snapshots %q are left, want %q", got, c.snapshots)
			}
		})
	}
}
