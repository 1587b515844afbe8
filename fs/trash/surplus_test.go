package trash

import (
	"testing"

	"dfs/fs/meta"
)

// Ann keeps three films of 10 MiB in her snapshots. Bob's thesis is the oldest entry of the trash.
func TestSnapshotsOverQuotaAreEvictedBeforeOthersTrash(t *testing.T) {
	for name, c := range map[string]struct {
		keep             string // Ann's trash
		quota, lack      int64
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
			r := newPurgerFixture(t)
			r.createAndRemove(10, "/thesis")
			r.create(1000, 0o755, "/ann/")
			keep, err := ParseRetention(c.keep)
			r.must(err)
			r.mustApply(meta.SetTrashRetention{Dir: r.stat("/ann").Ino, Keep: keep})
			r.mustApply(meta.SetQuota{Dir: r.stat("/ann").Ino, MaxBytes: c.quota * mib, MaxFiles: meta.NoLimit})

			r.create(1000, 0o755, "/ann/d/")
			for _, film := range []string{"1", "2", "3"} {
				r.createWithSize("/ann/d/"+film, 10)
				r.mustApply(meta.TakeSnapshot{Dir: r.stat("/ann/d").Ino, Name: film, Owner: 1000})
				r.remove("/ann/d/" + film)
			}
			if c.removed {
				r.remove("/ann/d")
			}

			r.reapOrphans()
			r.causeShortage(c.lack)
			r.checkPurgeLeaves(c.trash)

			all, err := r.view().Snapshots()
			got := ""
			for _, s := range all {
				got += s.Name + " "
			}
			r.must(err)
			if got != c.snapshots {
				t.Errorf("the snapshots %q are left, want %q", got, c.snapshots)
			}
		})
	}
}
