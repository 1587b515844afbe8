package integration

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// Overwrites fill two real disks, and then other data takes the room for names too.
func TestSnapshotsStayIntactOnFullDisks(t *testing.T) {
	harness.Parallel(t)
	const photos = 30
	c := startSmallDiskCluster(t, 2)
	fx := clusterFixture{c.Cluster, t}
	p := c.Peer(1)
	photoPath := func(i int) string { return p.Path(fmt.Sprint("photos/", i)) }

	leaveFree := func(bytes int64) { c.leaveFree(1, bytes); c.leaveFree(2, bytes) }
	awaitSnapshot := func(dir string) string {
		var entries []os.DirEntry
		fx.ctl(1, 0, "", "snapshot", "schedule", p.Path(dir), "monthly=3")
		waitUntil(t, "the schedule takes a snapshot", func() bool {
			entries, _ = os.ReadDir(p.Path(dir + "/.snapshots"))
			return len(entries) > 0
		})
		return p.Path(dir + "/.snapshots/" + entries[0].Name())
	}

	awaitAlert := func(text string) {
		waitUntil(t, "an event says: "+text, func() bool {
			out, _ := c.Peer(2).Ctl("events")
			return strings.Contains(out,
				text+"; next: delete files, then dfsctl trash empty, then dfsctl snapshot remove")
		})
	}

	fx.must(os.Mkdir(p.Path("photos"), 0o755), os.Mkdir(p.Path("letters"), 0o755))
	for i := range photos {
		fx.save(photoPath(i), seededBytes(uint64(i), 4*mib))
	}
	intactSnapshot := awaitSnapshot("photos")

	leaveFree(256*mib + 54*mib + 60*mib) // for the log, for compaction, for data
	var err error
	for i := 0; i < photos && err == nil; i++ {
		err = writeSynced(photoPath(i), seededBytes(photos, 4*mib))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the overwrites end with %v", err)
	}
	awaitAlert("once it is full")

	leaveFree(150 * mib)
	awaitAlert("no room for new names")
	awaitSnapshot("letters")
	for i := range photos {
		fx.wantContent(fmt.Sprint(intactSnapshot, "/", i), seededBytes(uint64(i), 4*mib))
	}

	fx.ctl(1, 0, "deleted 1 snapshot", "snapshot", "remove", p.Path("photos"), intactSnapshot)
	eventually(t, "a new name", func() error { return os.Mkdir(p.Path("new"), 0o755) })
}
