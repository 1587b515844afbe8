package trash

import (
	"testing"

	"dfs/fs/meta"
)

// Ann keeps three films of 10 MiB in her snapshots. Bob's thesis is the oldest entry of the trash.
func TestSnapshotsBeyondAQuotaGoBeforeTheTrashOfOthers(t *testing.T) {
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
			r := newKept(t)
			r.discard(10, "/thesis")
			r.make(1000, 0o755, "/ann/")
			keep, err := ParseRetention(c.keep)
			r.must(err)
			r.do(meta.SetTrashRetention{Dir: r.stat("/ann").Ino, Keep: keep})
			r.do(meta.SetQuota{Dir: r.stat("/ann").Ino, MaxBytes: c.quota * mib, MaxFiles: meta.NoLimit})

			r.make(1000, 0o755, "/ann/d/")
			for _, film := range []string{"1", "2", "3"} {
				r.fill("/ann/d/"+film, 10)
				r.do(meta.TakeSnapshot{Dir: r.stat("/ann/d").Ino, Name: film, Owner: 1000})
				r.remove("/ann/d/" + film)
			}
			if c.removed {
				r.remove("/ann/d")
			}

			r.reap()
			r.lack(c.lack)
			r.leaves(c.trash)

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
