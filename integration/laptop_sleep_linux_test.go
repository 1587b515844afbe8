package integration

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// sqliteShell is a running SQLite with one open database.
type sqliteShell struct {
	stdin  io.Writer
	stdout *bufio.Scanner
}

func startSQLiteShell(t *testing.T, path string) *sqliteShell {
	t.Helper()
	cmd := exec.Command(harness.NeedProgram(t, "sqlite3", "sqlite3"), "-batch", "-cmd", ".timeout 120000", path)
	stdin, err := cmd.StdinPipe()
	must(t, err)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return &sqliteShell{stdin, bufio.NewScanner(stdout)}
}

// query returns the rows and the errors of some statements, on one line.
func (s *sqliteShell) query(statements string) string {
	io.WriteString(s.stdin, statements+"\n.print END\n")
	var lines []string
	for s.stdout.Scan() {
		if s.stdout.Text() == "END" {
			return strings.Join(lines, " ")
		}
		lines = append(lines, s.stdout.Text())
	}
	return strings.Join(append(lines, "(sqlite3 has died)"), " ")
}

func (s *sqliteShell) wantOutput(t *testing.T, statements, want string) {
	t.Helper()
	if got := s.query(statements); got != want {
		t.Fatalf("%s\ngot %q, want %q", statements, got, want)
	}
}

// A laptop sleeps in the middle of a transaction until its session has ended.
func TestDatabaseTransactionSurvivesLaptopSleep(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	must(t, os.Mkdir(laptop.Path("new"), 0o755)) // there the mount grants the locks itself
	dbs := []*sqliteShell{startSQLiteShell(t, laptop.Path("db")), startSQLiteShell(t, laptop.Path("new", "db"))}
	for _, db := range dbs {
		db.wantOutput(t, "pragma journal_mode=wal; create table t(n); insert into t values(1);", "wal")
	}
	dbs[0].wantOutput(t, "begin; insert into t values(2);", "")

	laptop.Freeze()
	waitUntil(t, "the session has ended", func() bool {
		doc, err := server.Admin.Sessions(t.Context())
		return err == nil && len(doc.Sessions) == 1
	})
	harness.ReadTree(t, server.Path()) // as a backup does
	laptop.Thaw()

	dbs[0].wantOutput(t, "commit; insert into t values(4); select sum(n) from t; pragma integrity_check;", "7 ok")
	dbs[1].wantOutput(t, "insert into t values(4); select sum(n) from t; pragma integrity_check;", "5 ok")
	for _, name := range []string{"/db", "/new/db"} {
		if doc, err := server.Admin.Locks(t.Context(), name); err != nil || len(doc.Files) != 1 {
			t.Errorf("the server knows these locks of %s: %+v, %v", name, doc, err)
		}
	}
}

// A laptop without its server answers queries of pinned databases, also after a restart. A transaction that is still
// open on its return gets its lock.
func TestPinnedDatabaseIsReadableOffline(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cache", "64M", "--when-cut-off", "read")
	const fillSQL, sumSQL = "create table t(n); insert into t values(1), (2);", "select sum(n) from t;"
	harness.Shell(t, server.Mount, `"$0" db "$1"; "$0" wal "pragma journal_mode=wal; $1"`,
		harness.NeedProgram(t, "sqlite3", "sqlite3"), fillSQL)
	if out, code := laptop.Ctl("pin", "add", laptop.Path(), "--timeout", "2m"); code != 0 {
		t.Fatalf("pin add: exit code %d, %s", code, out)
	}

	firstShell := startSQLiteShell(t, laptop.Path("db"))
	firstShell.wantOutput(t, sumSQL, "3")

	server.Kill()
	firstShell.wantOutput(t, sumSQL+sumSQL, "3 3")
	if got := firstShell.query("insert into t values(4);"); !strings.Contains(got, "error") {
		t.Errorf("an insert: %q", got)
	}
	startSQLiteShell(t, "file:"+laptop.Path("wal")+"?immutable=1").wantOutput(t, sumSQL, "3")

	laptop.Kill()
	laptop.Up("--cut-off-after", "3s")
	waitUntil(t, "the laptop shows its last state", func() bool {
		_, err := os.ReadFile(laptop.Path("db"))
		return err == nil
	})
	secondShell := startSQLiteShell(t, laptop.Path("db"))
	secondShell.wantOutput(t, sumSQL+"begin;"+sumSQL, "3 3")

	server.Restart()
	waitUntil(t, "the server knows the lock", func() bool {
		locks, err := server.Admin.Locks(t.Context(), "/db")
		return err == nil && len(locks.Files) == 1 && laptop.CountInLog("regained the locks") > 0
	})
	secondShell.wantOutput(t, "commit;", "")
	startSQLiteShell(t, server.Path("db")).wantOutput(t, "insert into t values(4);", "")
	secondShell.wantOutput(t, sumSQL, "7")
}
