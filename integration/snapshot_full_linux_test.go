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
	awaitAlert("no space for new files")
	awaitSnapshot("letters")
	for i := range photos {
		fx.wantContent(fmt.Sprint(intactSnapshot, "/", i), seededBytes(uint64(i), 4*mib))
	}

	fx.ctl(1, 0, "deleted 1 snapshot", "snapshot", "remove", p.Path("photos"), intactSnapshot)
	eventually(t, "a new name", func() error { return os.Mkdir(p.Path("new"), 0o755) })
}

func TestUserSnapshotSurvivesAnotherUsersDownload(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--capacity", "40M"}, NoTrash: true}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	harness.Shell(t, p.Mount, "install -d -m 700 -o 3000 ann; install -d -o 3001 bob")
	ann.run("seq 1500000 >ann/thesis; dfsctl snapshot create ann secret; rm ann/thesis", 0, "")

	bob.run("LC_ALL=C dd if=/dev/urandom of=bob/film bs=1M", 1, "No space left on device")

	ann.run("seq 1500000 | cmp - ann/.snapshots/secret/thesis", 0, "")
	waitUntil(t, "the drive reports that it is full", func() bool { return p.Status().Cluster.Full })
	out, _ := p.Ctl("status")
	for _, want := range []string{"snapshots on the full drive: 1 by 3000", "dfsctl snapshot list " + p.Mount,
		"dfsctl snapshot remove DIR NAME"} {
		if !strings.Contains(out, want) {
			t.Errorf("the status lacks %q:\n%s", want, out)
		}
	}
	if strings.Contains(out, "secret") {
		t.Errorf("the status names the snapshot:\n%s", out)
	}
}
