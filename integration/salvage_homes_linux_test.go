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
	furtherDisks := []string{t.TempDir(), t.TempDir()}
	identity := copyToTempDir(t, filepath.Join(p.Data, "identity"))
	must(t, writeSynced(p.Path("on the system disk"), seededBytes(1, 2<<20)))

	mustStop(t, p)
	p.Up("--capacity", "1M") // that is taken, so new blocks go to the further disks
	p.WaitReady()
	checkpointOn := func(dir string) string { return checkpoint.Path(filepath.Join(dir, disks.Folder)) }
	for _, dir := range furtherDisks {
		ctlOK(t, p, "disk", "add", dir+":256M")
		waitUntil(t, "the disk has a checkpoint", func() bool {
			_, err := os.Stat(checkpointOn(dir))
			return err == nil
		})
	}

	mustStop(t, p)
	backup := copyToTempDir(t, p.Data)
	p.Restart()
	writeFiles(t, p, "secret name", 12, 200_000)
	must(t, writeSynced(p.Path("tiny"), seededBytes(2, 20)))
	ctlOK(t, p, "wait", "durable", p.Mount)

	start := time.Now()
	for range 2 { // the first call may only see the end of the pass that began with the peer
		ctlOK(t, p, "scrub", "start", "--wait", "--timeout", "3m")
	}
	fx := newSalvageFixture(t, c)
	must(t, writeSynced(p.Path("too late"), seededBytes(3, 100_000)))
	complete := newSalvageFixture(t, c)

	p.Kill()
	complete.wantSalvaged(0)
	must(t, os.RemoveAll(p.Data))
	if raw, err := os.ReadFile(checkpointOn(furtherDisks[0])); err != nil ||
		strings.Contains(string(raw), "secret name") {
		t.Errorf("the checkpoint is not encrypted: %v", err)
	}

	fx.dataDirs = []string{backup} // the disks know more than an old copy of the data directory
	fx.wantSalvaged(6)

	fx.dataDirs = append(slices.Clone(furtherDisks), identity)
	delete(fx.want, "on the system disk")
	_, report := fx.wantSalvaged(6)
	if doubts := strings.Join(report.Doubts, "\n"); len(report.Missing) != 1 ||
		report.Missing[0].Path != "/on the system disk" || report.Checkpoint.Before(start) ||
		!strings.Contains(doubts, " ago ") || !strings.Contains(doubts, "at least 1") {
		t.Errorf("%+v", report)
	}
	fx.wantSalvaged(6, "--metadata-from", furtherDisks[1])
	fx.flipBit(checkpointOn(furtherDisks[0]), 300)
	fx.wantSalvaged(6)

	newPeer := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	if out, code := newPeer.Ctl("disk", "add", furtherDisks[0]); code != 7 || strings.Contains(out, "rm -r") ||
		!strings.Contains(out, "dfsd salvage "+furtherDisks[0]) {
		t.Errorf("exit code %d: %s", code, out)
	}

	fx.dataDirs = furtherDisks
	fx.wantRefused(3, "saved copy of its identity/")
	fx.wantRefused(1, "needs the identity/ of peer", copyToTempDir(t, filepath.Join(newPeer.Data, "identity")))
}

// The voter of two peers is restored from a backup, and goes on alone. Both sides then use the same inode numbers.
func TestSalvageKeepsDivergedHistoriesApart(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	voter, second := c.Peer(1), c.Peer(2)
	writeBatch := func(name string, n int) harness.TreeDigest {
		for i := range n {
			must(t, writeSynced(voter.Path(fmt.Sprint(name, i)), seededBytes(uint64(100*n+i), 50_000)))
		}
		return readTreeDetails(t, voter.Mount, false)
	}

	writeBatch("both", 2)
	mustStop(t, voter)
	backup := copyToTempDir(t, voter.Data)
	voter.Restart()
	c.WaitHealthy()

	taxTree := writeBatch("tax", 10)
	ctlOK(t, voter, "wait", "durable", voter.Mount)
	mustStop(t, second)
	mustStop(t, voter)

	must(t, os.RemoveAll(voter.Data))
	must(t, os.Rename(copyToTempDir(t, backup), voter.Data))
	voter.Restart()
	photoTree := writeBatch("photo", 30)
	mustStop(t, voter)

	checkBothSides := func(fx *salvageFixture) {
		data := fx.dataDirs
		for i, want := range []harness.TreeDigest{photoTree, taxTree} {
			own, other := data[i], data[1-i]
			fx.want = want
			fx.dataDirs = []string{own}
			fx.wantSalvaged(0)
			fx.dataDirs = []string{other, own}
			fx.wantSalvaged(0, "--metadata-from", own)
			fx.dataDirs = []string{backup, own, other} // the backup is merely behind both
			if _, report := fx.wantSalvaged(6); !slices.Equal(report.OtherHistories, []string{other}) ||
				!strings.Contains(strings.Join(report.Doubts, " "), "--metadata-from "+other) {
				fx.Errorf("%+v", report)
			}
		}
	}
	fx := &salvageFixture{T: t, dataDirs: []string{voter.Data, second.Data}}
	fx.runOnCopy("whole directories", checkBothSides)
	fx.runOnCopy("no logs to compare", func(fx *salvageFixture) {
		fx.removeParts(1, "log")
		checkBothSides(fx)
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

	asideDir := fx.globFiles(1, "aside/*")[0]
	fx.want = photoTree
	if _, report := fx.wantSalvaged(0); !strings.Contains(strings.Join(report.Notes, " "),
		"--metadata-from "+asideDir) {
		t.Errorf("%+v", report)
	}
	fx.want = taxTree
	fx.dataDirs = []string{second.Data}
	fx.wantSalvaged(0, "--metadata-from", asideDir)
}

// syncfs does not reach a FUSE mount, so each file needs its own fsync.
func TestSalvageIntoADriveSyncs(t *testing.T) {
	harness.Parallel(t)
	options := harness.Options{Args: []string{"--plane", "off"}}
	oldPeer, newPeer := harness.Start(t, 1, options).Peer(1), harness.Start(t, 1, options).Peer(1)
	const files = 50 // more than the scratch databases sync
	for i := range files {
		must(t, os.WriteFile(oldPeer.Path(strconv.Itoa(i)), seededBytes(uint64(i), 5000), 0o644))
	}

	oldPeer.Terminate()
	(&salvageFixture{T: t}).runSalvage(0, oldPeer.Data, "--to", newPeer.Path("saved"))
	mustRead(t, newPeer.Path("saved", "0"), seededBytes(0, 5000))
	if n := newPeer.Metric(`dfs_mount_request_seconds_count{request="fsync"}`); n < files {
		t.Errorf("%v calls of fsync for %d files", n, files)
	}
}
