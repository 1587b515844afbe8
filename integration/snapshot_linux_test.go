package integration

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// The subtests use snapshots as people do, on a cluster of three peers.
func TestSnapshotsKeepConsistentStates(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	t.Run("one moment for all mounts", func(t *testing.T) { checkSnapshotOfAllMounts(t, c) })
	t.Run("read-only and unlisted", func(t *testing.T) { checkSnapshotIsReadOnly(t, c) })
	t.Run("versions and differences", func(t *testing.T) { checkFileVersions(t, c) })
	t.Run("restore", func(t *testing.T) { checkTreeRestore(t, c) })
	t.Run("excluded directories", func(t *testing.T) { checkExcludedDirectories(t, c) })
	t.Run("another user", func(t *testing.T) { checkSnapshotsOfOtherUser(t, c) })
	t.Run("SQLite", func(t *testing.T) { checkSnapshotOfSQLite(t, c) })
	t.Run("PostgreSQL", func(t *testing.T) { checkSnapshotOfPostgres(t, c) })
	t.Run("faults and space", func(t *testing.T) { checkSnapshotSurvivesFaults(t, c) })
}

func takeSnapshot(t *testing.T, p *harness.Peer, dir string, args ...string) (snapshot admin.SnapshotTaken) {
	t.Helper()
	if code := p.CtlJSON(&snapshot, append([]string{"snapshot", "create", p.Path(dir)}, args...)...); code != 0 {
		t.Fatalf("snapshot create %s %q: exit code %d", dir, args, code)
	}
	return snapshot
}

// wantSnapshotCmd runs a command of dfsctl snapshot, and checks its exit code and a part of its output.
func wantSnapshotCmd(t *testing.T, p *harness.Peer, code int, text string, args ...string) {
	t.Helper()
	if out, got := p.Ctl(append([]string{"snapshot"}, args...)...); got != code || !strings.Contains(out, text) {
		t.Errorf("snapshot %q: exit code %d, want %d and %q:\n%s", args, got, code, text, out)
	}
}

// One program writes files on all mounts in turn, each in a directory that is delegated to that mount. A snapshot has
// those that were closed before it, and no file without all earlier ones.
func checkSnapshotOfAllMounts(t *testing.T, c *harness.Cluster) {
	must(t, os.Mkdir(c.Peer(1).Path("ring"), 0o755))
	fileName := func(n int) string { return filepath.Join(fmt.Sprint(n%3), fmt.Sprint(n)) }
	for i, p := range c.Peers() {
		must(t, os.Mkdir(p.Path("ring", fmt.Sprint(i)), 0o755))
	}

	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	var closedFiles atomic.Int64
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			if err := os.WriteFile(c.Peer(n%3+1).Path("ring", fileName(n)),
				seededBytes(uint64(n), 600), 0o644); err != nil {
				t.Error(err)
				return
			}
			closedFiles.Add(1)
		}
	})

	rounds := 3
	if harness.Soak() {
		rounds = 30
	}
	closedBefore := map[string]int{}
	for round := range rounds {
		closedCount := closedFiles.Load()
		waitUntil(t, "more files are written", func() bool { return closedFiles.Load() > closedCount+10 || t.Failed() })
		closedCount = closedFiles.Load()
		start := time.Now()
		snapshot, err := c.Peer(round%3+1).Admin.CreateSnapshot(ctx, "/ring", fmt.Sprint(round), false)
		must(t, err)
		t.Logf("a snapshot took %v; it missed %q", time.Since(start), snapshot.Missed)
		if len(snapshot.Missed) == 0 { // otherwise it promises nothing
			closedBefore[string(snapshot.At)] = int(closedCount)
		}
	}

	stop()
	writer.Wait()
	if len(closedBefore) == 0 {
		t.Fatal("no snapshot has reached all mounts")
	}

	for snapshotDir, closedCount := range closedBefore {
		files, err := filepath.Glob(c.Peer(2).Path(snapshotDir, "*", "*"))
		if err != nil || len(files) < closedCount {
			t.Errorf("%s has %d files, and %d were closed before it (%v)", snapshotDir, len(files), closedCount, err)
		}
		for n := range files {
			info, err := os.Stat(c.Peer(2).Path(snapshotDir, fileName(n)))
			// The last one may have been open.
			if err != nil || (info.Size() != 600 && (n < len(files)-1 || n < closedCount)) {
				t.Fatalf("%s has %d files, but not the whole file %d: %v", snapshotDir, len(files), n, err)
			}
		}
		mustRead(t, c.Peer(3).Path(snapshotDir, fileName(closedCount-1)), seededBytes(uint64(closedCount-1), 600))
	}
}

func checkSnapshotIsReadOnly(t *testing.T, c *harness.Cluster) {
	p, q := c.Peer(1), c.Peer(2)
	must(t, os.MkdirAll(p.Path("fixed", "dir"), 0o755))
	must(t, os.WriteFile(p.Path("fixed", "f"), seededBytes(1, 5000), 0o644))
	first := takeSnapshot(t, q, "fixed", "s")
	inSnapshot := func(name string) string { return p.Path(string(first.At), name) }

	for call, err := range map[string]error{
		"write":     os.WriteFile(inSnapshot("f"), nil, 0o644),
		"create":    os.WriteFile(inSnapshot("new"), nil, 0o644),
		"remove":    unix.Unlink(inSnapshot("f")),
		"rmdir":     unix.Rmdir(inSnapshot("dir")),
		"mkdir":     os.Mkdir(inSnapshot("new"), 0o755),
		"chmod":     os.Chmod(inSnapshot("f"), 0o600),
		"truncate":  os.Truncate(inSnapshot("f"), 1),
		"xattr":     unix.Setxattr(inSnapshot("f"), "user.a", nil, 0),
		"rename":    os.Rename(inSnapshot("f"), inSnapshot("g")),
		"move out":  os.Rename(inSnapshot("f"), p.Path("fixed", "g")),
		"link out":  os.Link(inSnapshot("f"), p.Path("fixed", "g")),
		"move in":   os.Rename(p.Path("fixed", "f"), inSnapshot("g")),
		"remove it": unix.Rmdir(inSnapshot("")),
	} {
		if !errors.Is(err, unix.EROFS) && !errors.Is(err, unix.EXDEV) {
			t.Errorf("%s in a snapshot: %v", call, err)
		}
	}

	if out := harness.Shell(t, q.Path("fixed"), "ls -A . .snapshots"); out != ".:\ndir\nf\n\n.snapshots:\ns\n" {
		t.Errorf("ls:\n%s", out)
	}
	wantSnapshotCmd(t, p, 7, "--replace", "create", p.Path("fixed"), "s")
	wantSnapshotCmd(t, p, 2, "lies in a snapshot", "create", inSnapshot("dir"))
	wantSnapshotCmd(t, p, 2, "a snapshot is a directory's", "create", p.Path("fixed", "f"))
	wantSnapshotCmd(t, p, 2, "cannot be printed", "create", p.Path("fixed"), "a\nb")
	wantSnapshotCmd(t, p, 3, "no snapshot", "delete", p.Path("fixed"), "s", "other")
	mustRead(t, inSnapshot("f"), seededBytes(1, 5000))

	must(t, os.WriteFile(p.Path("fixed", "f"), seededBytes(2, 6000), 0o644))
	takeSnapshot(t, q, "fixed", "s", "--replace")
	mustRead(t, inSnapshot("f"), seededBytes(2, 6000))

	wantSnapshotCmd(t, p, 0, "has the schedule hourly=2,daily=7",
		"schedule", p.Path("fixed")+"/", "Daily=7,", "hourly=2")
	waitUntil(t, "the first scheduled snapshot is taken", func() bool {
		list, err := q.Admin.Snapshots(t.Context(), "/fixed")
		must(t, err)
		return slices.ContainsFunc(list.Snapshots, func(s admin.Snapshot) bool { return s.Scheduled })
	})
	wantSnapshotCmd(t, q, 0, "hourly=2,daily=7", "schedule")
	wantSnapshotCmd(t, p, 0, "its snapshots stay", "schedule", p.Path("fixed"), "off")
	wantSnapshotCmd(t, q, 0, "has no schedule", "schedule", q.Path("fixed"))
}

// Snapshots are taken while SQLite writes. Each restored database is consistent, with either kind of journal.
func checkSnapshotOfSQLite(t *testing.T, c *harness.Cluster) {
	sqlite := harness.NeedProgram(t, "sqlite3", "sqlite3")
	p, q := c.Peer(1), c.Peer(2)
	rounds := 1
	if harness.Soak() {
		rounds = 5
	}

	for _, mode := range []string{"delete", "wal"} {
		dir := "sqlite-" + mode
		must(t, os.Mkdir(p.Path(dir), 0o755))
		cmd := exec.Command(sqlite, "-bail", p.Path(dir, "db"))
		stdin, err := cmd.StdinPipe()
		must(t, err)
		stdout, err := cmd.StdoutPipe()
		must(t, errors.Join(err, cmd.Start()))

		var commits atomic.Int64
		var wg sync.WaitGroup
		wg.Go(func() {
			fmt.Fprintf(stdin, `pragma journal_mode=%s; pragma wal_autocheckpoint=20; create table total(n);
				insert into total values(0); create table rows(b); create index by_b on rows(b);`+"\n", mode)
			for err := error(nil); err == nil; {
				_, err = fmt.Fprintln(stdin,
					"begin; insert into rows values(randomblob(3000));",
					"update total set n = n + 1; commit; select 'told';")
			}
		})
		wg.Go(func() {
			for lines := bufio.NewScanner(stdout); lines.Scan(); {
				if lines.Text() == "told" {
					commits.Add(1)
				}
			}
		})

		stopSQLite := sync.OnceFunc(func() {
			_ = cmd.Process.Kill()
			wg.Wait()
			_ = cmd.Wait()
		})
		defer stopSQLite()

		var commitsBefore []int64
		for round := range rounds {
			commitCount := commits.Load()
			waitUntil(t, "SQLite commits", func() bool { return commits.Load() > commitCount+5 })
			commitsBefore = append(commitsBefore, commits.Load())
			takeSnapshot(t, q, dir, fmt.Sprint(round))
		}
		stopSQLite()

		for round, commitCount := range commitsBefore {
			target := q.Path(fmt.Sprint(dir, "-", round))
			mustCtl(t, q, "snapshot", "restore", q.Path(dir), fmt.Sprint(round), "--to", target)
			checkSQL := fmt.Sprintf(`pragma integrity_check;
				select n = (select count(*) from rows), n >= %d from total`, commitCount)
			if got := runProgram(t, target, sqlite, "db", checkSQL); got != "ok\n1|1\n" {
				t.Errorf("journal_mode=%s, snapshot %d: %q", mode, round, got)
			}
		}
	}
}

// Snapshots are taken while clients write. PostgreSQL recovers from each restored copy.
func checkSnapshotOfPostgres(t *testing.T, c *harness.Cluster) {
	db := newPostgresServer(t, c)
	db.mustRun("initdb", "-D", c.Peer(1).Path("db"), "-U", "owner", "-A", "trust", "--data-checksums", "--no-locale",
		"--no-instructions")
	db.start(c.Peer(1).Path("db"))
	db.mustRun("pgbench", "-i", "-q", "-s", "1")
	db.query("create table told(round int, n int)")

	awaitClients := db.startClients(0)
	var rowsBefore []int
	for round, rows := 0, 0; round < harness.SizeByTier(1, 3); round++ {
		previousRows := rows
		waitUntil(t, "PostgreSQL commits", func() bool {
			_, err := fmt.Sscan(db.query("select count(*) from told"), &rows)
			return err == nil && rows > previousRows+50
		})
		rowsBefore = append(rowsBefore, rows)
		takeSnapshot(t, c.Peer(2), "db", fmt.Sprint(round))
		db.query("checkpoint")
	}

	db.kill()
	awaitClients()
	for round, rows := range rowsBefore {
		p := c.Peer(round + 1)
		mustCtl(t, p, "snapshot", "restore", p.Path("db"), fmt.Sprint(round))
		db.start(p.Path("db"))
		db.checkRound(0, rows)
		db.mustRun("pg_amcheck", "--install-missing", "--heapallindexed", "postgres")
		db.kill()
	}
}

// Bytes that only a snapshot holds survive the loss of a peer, and in long runs kill -9 of all peers. They are freed
// when the snapshot is deleted.
func checkSnapshotSurvivesFaults(t *testing.T, c *harness.Cluster) {
	const size = 6 << 20
	p := c.Leader(t, c.Peer(1))
	q := otherPeers(c, p)[0]

	must(t, os.Mkdir(p.Path("held"), 0o755))
	must(t, os.WriteFile(p.Path("held", "f"), seededBytes(1, size), 0o644))
	snapshot := takeSnapshot(t, p, "held", "s")
	must(t, os.WriteFile(p.Path("held", "f"), []byte("new"), 0o644))
	if harness.Soak() {
		c.KillAll()
		c.RestartAll()
	}

	q.Kill()
	mustRead(t, p.Path(string(snapshot.At), "f"), seededBytes(1, size))
	if partial := takeSnapshot(t, p, "held", "without"); !slices.Contains(partial.Missed, q.Name()) {
		t.Errorf("%+v does not say that %s is missing", partial, q.Name())
	}

	wantSnapshotCmd(t, p, 0, "would free 6.3 MB", "delete", p.Path("held"), "s", "--dry-run")
	wantSnapshotCmd(t, p, 0, "would free 0 B", "delete", p.Path("held"), "without", "--dry-run")
	waitUntil(t, "status counts the bytes", func() bool {
		held := p.Status().Snapshots.HeldBytes
		return held != nil && *held >= size
	})
	if n := p.Metric("dfs_snapshots"); n < 2 {
		t.Errorf("the metric counts %v snapshots", n)
	}

	storedBytes := func() (bytes float64) {
		for _, peer := range otherPeers(c, q) {
			bytes += peer.Metric("dfs_store_live_bytes")
		}
		return bytes
	}
	if out, code := p.Ctl("trash", "empty", p.Path("held", "f"), "--yes"); code != 0 { // a version has the bytes too
		t.Fatal(out)
	}

	before := storedBytes()
	wantSnapshotCmd(t, p, 0, "deleted 2 snapshots", "delete", p.Path("held"),
		p.Path(string(snapshot.At))+"/", "without")
	if _, err := os.Stat(p.Path("held", ".snapshots")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after the last snapshot: %v", err)
	}
	waitUntil(t, "the other peers free their copies", func() bool { return storedBytes() <= before-size*3/4 })
}
