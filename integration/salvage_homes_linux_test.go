package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/disks"
	"dfs/cluster/checkpoint"
	"dfs/integration/harness"
)

// copyToTempDir copies a directory, and returns the copy.
func copyToTempDir(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "copy")
	harness.Shell(t, "/", `cp -a --sparse=always "$0" "$1"`, dir, to)
	return to
}

// The system disk of a single peer dies. Two further disks and an old copy of identity/ are left.
func TestSalvageWorksFromFurtherDisksAlone(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off", "--capacity", "64M"}})
	p := c.Peer(1)
	further := []string{t.TempDir(), t.TempDir()}
	identity := copyToTempDir(t, filepath.Join(p.Data, "identity"))
	must(t, writeSynced(p.Path("on the system disk"), seededBytes(1, 2<<20)))

	mustStop(t, p)
	p.Up("--capacity", "1M") // that is taken, so new blocks go to the further disks
	p.WaitReady()
	copyOn := func(dir string) string { return checkpoint.Path(filepath.Join(dir, disks.Folder)) }
	for _, dir := range further {
		ctlOK(t, p, "disk", "add", dir+":256M")
		waitUntil(t, "the disk has a checkpoint", func() bool { _, err := os.Stat(copyOn(dir)); return err == nil })
	}

	mustStop(t, p)
	backup := copyToTempDir(t, p.Data)
	p.Restart()
	writeFiles(t, p, "secret name", 12, 200_000)
	must(t, writeSynced(p.Path("tiny"), seededBytes(2, 20)))
	ctlOK(t, p, "wait", "durable", p.Mount)

	before := time.Now()
	for range 2 { // the first call may only see the end of the pass that began with the peer
		ctlOK(t, p, "scrub", "start", "--wait", "--timeout", "3m")
	}
	fx := newSalvageFixture(t, c)
	must(t, writeSynced(p.Path("too late"), seededBytes(3, 100_000)))
	whole := newSalvageFixture(t, c)

	p.Kill()
	whole.wantSalvaged(0)
	must(t, os.RemoveAll(p.Data))
	if raw, err := os.ReadFile(copyOn(further[0])); err != nil || strings.Contains(string(raw), "secret name") {
		t.Errorf("the checkpoint is not encrypted: %v", err)
	}

	fx.data = []string{backup} // the disks know more than an old copy of the data directory
	fx.wantSalvaged(6)

	fx.data = append(slices.Clone(further), identity)
	delete(fx.want, "on the system disk")
	_, r := fx.wantSalvaged(6)
	if doubts := strings.Join(r.Doubts, "\n"); len(r.Missing) != 1 || r.Missing[0].Path != "/on the system disk" ||
		r.Checkpoint.Before(before) || !strings.Contains(doubts, " ago ") || !strings.Contains(doubts, "at least 1") {
		t.Errorf("%+v", r)
	}
	fx.wantSalvaged(6, "--metadata-from", further[1])
	fx.flipBit(copyOn(further[0]), 300)
	fx.wantSalvaged(6)

	fresh := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	if out, code := fresh.Ctl("disk", "add", further[0]); code != 7 || strings.Contains(out, "rm -r") ||
		!strings.Contains(out, "dfsd salvage "+further[0]) {
		t.Errorf("exit code %d: %s", code, out)
	}

	fx.data = further
	fx.wantRefused(3, "saved copy of its identity/")
	fx.wantRefused(1, "needs the identity/ of peer", copyToTempDir(t, filepath.Join(fresh.Data, "identity")))
}

// The voter of two peers is restored from a backup, and goes on alone. Both sides then use the same inode numbers.
func TestSalvageKeepsDivergedHistoriesApart(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	voter, second := c.Peer(1), c.Peer(2)
	write := func(name string, n int) harness.TreeDigest {
		for i := range n {
			must(t, writeSynced(voter.Path(fmt.Sprint(name, i)), seededBytes(uint64(100*n+i), 50_000)))
		}
		return readTreeDetails(t, voter.Mount, false)
	}

	write("both", 2)
	mustStop(t, voter)
	backup := copyToTempDir(t, voter.Data)
	voter.Restart()
	c.WaitHealthy()

	taxes := write("tax", 10)
	ctlOK(t, voter, "wait", "durable", voter.Mount)
	mustStop(t, second)
	mustStop(t, voter)

	must(t, os.RemoveAll(voter.Data))
	must(t, os.Rename(copyToTempDir(t, backup), voter.Data))
	voter.Restart()
	photos := write("photo", 30)
	mustStop(t, voter)

	bothSides := func(fx *salvageFixture) {
		data := fx.data
		for i, want := range []harness.TreeDigest{photos, taxes} {
			own, other := data[i], data[1-i]
			fx.want = want
			fx.data = []string{own}
			fx.wantSalvaged(0)
			fx.data = []string{other, own}
			fx.wantSalvaged(0, "--metadata-from", own)
			fx.data = []string{backup, own, other} // the backup is merely behind both
			if _, r := fx.wantSalvaged(6); !slices.Equal(r.OtherHistories, []string{other}) ||
				!strings.Contains(strings.Join(r.Doubts, " "), "--metadata-from "+other) {
				fx.Errorf("%+v", r)
			}
		}
	}
	fx := &salvageFixture{T: t, data: []string{voter.Data, second.Data}}
	fx.runOnCopy("whole directories", bothSides)
	fx.runOnCopy("no logs to compare", func(fx *salvageFixture) {
		fx.remove(1, "log")
		bothSides(fx)
	})

	// The peers meet, the voter's side is chosen, and the second peer puts its own aside.
	voter.Up()
	second.Up()
	waitUntil(t, "the voter has stopped because of the other history", func() bool {
		st, err := voter.Admin.Status(t.Context())
		return err == nil && strings.Contains(st.Self.Reason, "both are kept; run")
	})

	recoverAlone(t, voter)
	waitUntil(t, "the second peer can rejoin", func() bool {
		_, err := second.Admin.Rejoin(t.Context(), "", false)
		return err == nil
	})
	ctlOK(t, second, "cluster", "rejoin", "--yes")
	ctlOK(t, second, "wait", "durable", second.Mount, "--timeout", "3m")
	mustStop(t, second)
	mustStop(t, voter)

	aside := fx.globFiles(1, "aside/*")[0]
	fx.want = photos
	if _, r := fx.wantSalvaged(0); !strings.Contains(strings.Join(r.Notes, " "), "--metadata-from "+aside) {
		t.Errorf("%+v", r)
	}
	fx.want = taxes
	fx.data = []string{second.Data}
	fx.wantSalvaged(0, "--metadata-from", aside)
}

// syncfs does not reach a FUSE mount, so each file needs its own fsync.
func TestSalvageIntoADriveSyncs(t *testing.T) {
	harness.Parallel(t)
	options := harness.Options{Args: []string{"--plane", "off"}}
	old, fresh := harness.Start(t, 1, options).Peer(1), harness.Start(t, 1, options).Peer(1)
	const files = 50 // more than the scratch databases sync
	for i := range files {
		must(t, os.WriteFile(old.Path(strconv.Itoa(i)), seededBytes(uint64(i), 5000), 0o644))
	}

	old.Terminate()
	(&salvageFixture{T: t}).runSalvage(0, old.Data, "--to", fresh.Path("saved"))
	mustRead(t, fresh.Path("saved", "0"), seededBytes(0, 5000))
	if n := fresh.Metric(`dfs_mount_request_seconds_count{request="fsync"}`); n < files {
		t.Errorf("%v calls of fsync for %d files", n, files)
	}
}
