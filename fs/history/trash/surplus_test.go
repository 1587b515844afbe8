package trash

import (
	"slices"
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

// Ann's snapshot has the only copy of a film of 10 MiB, and a scheduled one that yields has another film.
func TestUserSnapshotGoesOnlyBeyondItsUsersOwnQuota(t *testing.T) {
	const ann, bob = 1000, 1001
	for name, c := range map[string]struct {
		quotaOwner      uint32
		quota, shortage int64
		want            []string
	}{
		"within her quota":        {ann, 50 * mib, 5, []string{"hers", "new"}},
		"beyond her quota":        {ann, 5 * mib, 5, []string{"old", "new"}},
		"both are needed":         {ann, 5 * mib, 15, []string{"new"}},
		"her quota is for files":  {ann, meta.NoLimit, 15, []string{"hers", "old", "new"}},
		"beyond the quota of Bob": {bob, 5 * mib, 15, []string{"hers", "old", "new"}},
		"beyond a common quota":   {0, 5 * mib, 15, []string{"hers", "old", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			drive := newPurgerFixture(t)
			off, err := ParseRetention("off")
			drive.must(err)
			drive.mustApply(meta.SetTrashRetention{Dir: meta.Root, Keep: off})
			drive.create(c.quotaOwner, 0o777, "/home/")
			drive.create(ann, 0o755, "/home/ann/")
			drive.create(0, 0o755, "/camera/")
			camera := drive.stat("/camera").Ino
			drive.mustApply(meta.SetQuota{Dir: drive.stat("/home").Ino, MaxBytes: c.quota, MaxFiles: 100})
			drive.mustApply(meta.SnapshotSchedule{Dir: camera, Keep: meta.SnapshotRetention{9}, Yields: true})

			drive.createWithSize("/home/ann/film", 10)
			drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/home/ann").Ino, Name: "hers", Owner: ann})
			drive.remove("/home/ann/film")
			drive.createWithSize("/camera/film", 10)
			drive.mustApply(meta.TakeSnapshot{Dir: camera, Name: "old", Scheduled: true})
			drive.remove("/camera/film")
			drive.mustApply(meta.TakeSnapshot{Dir: camera, Name: "new", Scheduled: true})
			drive.reapOrphans()

			drive.causeShortage(c.shortage)
			drive.checkPurgeLeaves("")

			remaining, err := drive.view().Snapshots()
			drive.must(err)
			var got []string
			for _, s := range remaining {
				got = append(got, s.Name)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("the snapshots %q are left, want %q", got, c.want)
			}
		})
	}
}
