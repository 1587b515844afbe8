package integration

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// readUncached reads a file past the kernel's cache, which would hide a missing replica.
func readUncached(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return nil, err
	}
	return io.ReadAll(f)
}

// mustReadUncached fails the test unless p returns every file.
func mustReadUncached(t *testing.T, p *harness.Peer, want map[string][]byte, when string) {
	t.Helper()
	for name, data := range want {
		if got, err := readUncached(p.Path(name)); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: %s on %s: %d of %d bytes, %v", when, name, p.Name(), len(got), len(data), err)
		}
	}
}

// ctlOK runs dfsctl, and fails the test unless it succeeds.
func ctlOK(t *testing.T, p *harness.Peer, args ...string) string {
	t.Helper()
	out, code := p.Ctl(args...)
	if code != 0 {
		t.Fatalf("dfsctl %s: exit code %d: %s", strings.Join(args, " "), code, out)
	}
	return out
}

func removeSegments(t *testing.T, p *harness.Peer) {
	t.Helper()
	for _, s := range segmentPaths(t, p) {
		must(t, os.Remove(s))
	}
}

// mustStop ends a peer, which hands over the leadership first.
func mustStop(t *testing.T, p *harness.Peer) {
	t.Helper()
	if code, _ := p.Terminate(); code != 0 {
		t.Fatalf("%s ended with %d", p.Name(), code)
	}
}

func TestWaitDurableAwaitsRepairOfLostSegments(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 2})
	emptied, stopped, reader := c.Peer(2), c.Peer(1), c.Peer(3)
	want := writeFiles(t, stopped, "d", 24, 200_000)
	ctlOK(t, stopped, "wait", "durable", stopped.Path("d"))

	mustStop(t, emptied)
	removeSegments(t, emptied)
	emptied.Restart()

	ctlOK(t, emptied, "wait", "durable", emptied.Path("d"))
	stopped.Kill()
	mustReadUncached(t, reader, want, "after wait durable")
}

// Most voters lose their logs, and the only whole log is old. The recovery must begin from the newest state.
func TestRecoveryAfterRotKeepsTheNewestFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	stale, writer := c.Peer(1), c.Peer(2)
	mustStop(t, stale)
	want := writeFiles(t, writer, "d", 5, 50_000)
	must(t, os.WriteFile(writer.Path("later"), nil, 0o644)) // both logs now know that the files are committed

	mustStop(t, c.Peer(3))
	mustStop(t, writer)
	for _, p := range c.Peers()[1:] {
		logs, _ := filepath.Glob(filepath.Join(p.Data, "log", "*.log"))
		flipBit(t, logs[0], 1400, 0)
	}

	for _, p := range c.Peers() {
		p.Up()
	}
	var recovery admin.Recovery
	waitUntil(t, "the stale peer names a better one", func() bool {
		recovery, _ = stale.Admin.Recover(t.Context(), false)
		return len(recovery.Survivors) == 2 && recovery.Refused != ""
	})

	best := c.Peer(int(recovery.Next[len(recovery.Next)-1] - '0'))
	if !strings.Contains(recovery.Refused, "has newer changes") {
		t.Fatalf("%+v", recovery)
	}

	ctlOK(t, best, "cluster", "recover", "--yes")
	best.WaitReady()
	mustReadUncached(t, best, want, "after the recovery")
}

func TestStartNamesDamagedSecretFile(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	mustStop(t, p)
	file := filepath.Join(p.Data, "identity", "secret")
	good, err := os.ReadFile(file)
	must(t, err)

	bad := bytes.Clone(good)
	i := bytes.IndexFunc(good[:40], func(r rune) bool { return byte(r) != good[0] })
	bad[0] = good[i] // another letter of its alphabet
	must(t, os.WriteFile(file, bad, 0o600))

	p.Up()
	if code, _ := p.AwaitExit(); code == 0 || p.CountInLog(file+" is damaged") == 0 {
		t.Fatalf("exit code %d", code)
	}

	must(t, os.WriteFile(file, good, 0o600))
	p.Restart()
}

func TestCopiesReachEveryZone(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Zones: []string{"house", "house", "garage"}})
	p, garage := c.Peer(1), c.Peer(3)
	if s := p.Status(); !strings.Contains(s.Cluster.Note, "share one machine") {
		t.Errorf("note %q", s.Cluster.Note)
	}

	for dir, layout := range map[string]string{"both": "copies=2,zones=2", "later": "copies=2,zones=1"} {
		must(t, os.Mkdir(p.Path(dir), 0o755))
		ctlOK(t, p, "layout", "set", p.Path(dir), layout)
	}

	mustStop(t, garage)
	twoZoneFiles, convertedFiles := writeFiles(t, p, "both", 10, 100_000), writeFiles(t, p, "later", 4, 100_000)
	if s := p.Status(); s.Repair.ExtentsBelowTarget != uint64(len(twoZoneFiles)) || s.Repair.CrowdedBytes == 0 {
		t.Errorf("while the garage is off: %+v", s.Repair)
	}
	if out := ctlOK(t, p, "where", p.Path("both/f001")); !strings.Contains(out, "too few machines or zones") {
		t.Errorf("where: %s", out)
	}
	if durable, err := p.Admin.Durable(t.Context(), "/both"); durable || err != nil {
		t.Errorf("durable without the garage: %v, %v", durable, err)
	}

	garage.Restart()
	ctlOK(t, p, "wait", "durable", p.Path("both"))

	ctlOK(t, p, "layout", "set", p.Path("later"), "zones=2")
	ctlOK(t, p, "layout", "convert", "--wait", p.Path("later"))
	garageID := garage.Status().Self.ID
	for _, want := range []map[string][]byte{twoZoneFiles, convertedFiles} {
		for name := range want {
			where, err := p.Admin.Where(t.Context(), "/"+name)
			if err != nil || where.Unsafe != "" || !strings.Contains(fmt.Sprint(where.Extents), garageID+" ok") {
				t.Errorf("%s has no copy in the garage: %+v, %v", name, where, err)
			}
		}
	}
	c.WaitHealthy()
}

func TestStatusBeginsWithUnreadableData(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p, holder := c.Peer(1), c.Peer(3)
	must(t, os.Mkdir(holder.Path("single"), 0o755))
	ctlOK(t, holder, "layout", "set", holder.Path("single"), "copies=1,policy=local-first")
	must(t, writeSynced(holder.Path("single/film"), seededBytes(1, 2_000_000)))
	must(t, writeSynced(holder.Path("letter"), seededBytes(2, 50_000)))

	checkStatus := func(when string, fsckArgs ...string) {
		t.Helper()
		waitUntil(t, when+": status counts the data", func() bool { return p.Status().Repair.UnreadableBytes > 0 })
		out, code := p.Ctl("status")
		line := fmt.Sprintf("2.0 MB cannot be read now (dfsctl %s lists the files)\n", strings.Join(fsckArgs, " "))
		if code != 6 || !strings.HasPrefix(out, line) || strings.Contains(out, "all data can be read") {
			t.Errorf("%s: exit code %d:\n%s", when, code, out)
		}
		var report admin.Fsck
		p.CtlJSON(&report, fsckArgs...)
		if len(report.Damaged) != 1 || report.Damaged[0].Path != "/single/film" {
			t.Errorf("%s: %+v", when, report)
		}
	}

	mustStop(t, holder)
	checkStatus("its peer is off", "fsck", "--quick")

	removeSegments(t, holder)
	holder.Restart()
	waitUntil(t, "the loss is known", func() bool { return p.Status().Repair.DamagedReplicas == 1 })
	checkStatus("its peer has lost it", "fsck")
}
