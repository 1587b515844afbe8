package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
)

// nobody is the user that runs PostgreSQL, which refuses to run as root.
const nobody = 65534

// postgresServer is a PostgreSQL server with its clients.
type postgresServer struct {
	t      *testing.T
	bin    string // directory of the PostgreSQL programs
	dir    string // local directory for socket and log
	server *exec.Cmd
}

// checkRound tests that all acknowledged rows of a round exist, and that the other tables are consistent.
func (db *postgresServer) checkRound(round, rows int) {
	db.t.Helper()
	if kept := db.query(fmt.Sprintf("select count(*) >= %d from told where round = %d", rows, round)); kept != "t" ||
		rows == 0 {
		db.t.Errorf("round %d: a client was told of %d rows, and not all are there", round, rows)
	}
	if balanced := db.query(balanceQuery); balanced != "t" {
		db.t.Errorf("round %d: the books do not balance", round)
	}
	db.t.Logf("round %d: %d rows, and %s transactions in all", round, rows,
		db.query("select count(*) from pgbench_history"))
}

// balanceQuery checks that four sums are equal. Each transaction of pgbench adds the same amount to all of them.
const balanceQuery = `select count(distinct s) = 1 from (
	select sum(abalance) s from pgbench_accounts union all select sum(tbalance) from pgbench_tellers union all
	select sum(bbalance) from pgbench_branches union all select coalesce(sum(delta), 0) from pgbench_history) sums`

// newPostgresServer creates the directory db on the drive. It belongs to nobody, and no other user has access.
func newPostgresServer(t *testing.T, c *harness.Cluster) *postgresServer {
	t.Helper()
	initdb, err := filepath.EvalSymlinks(harness.NeedProgram(t, "initdb", "postgresql"))
	if err != nil {
		t.Fatal(err)
	}

	db := &postgresServer{t: t, bin: filepath.Dir(initdb), dir: t.TempDir()}
	err = os.Mkdir(c.Peer(1).Path("db"), 0o700)
	if os.Geteuid() == 0 {
		err = errors.Join(err, os.Chown(c.Peer(1).Path("db"), nobody, nobody), os.Chown(db.dir, nobody, nobody),
			os.Chmod(filepath.Dir(db.dir), 0o755), os.Chmod(filepath.Join(c.Peer(1).Mount, "../../.."), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// newCmd returns a command that runs a PostgreSQL program as nobody.
func (db *postgresServer) newCmd(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(db.bin, name), args...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "PGHOST="+db.dir, "PGDATABASE=postgres", "PGUSER=owner", "LC_ALL=C")
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

func (db *postgresServer) mustRun(name string, args ...string) string {
	db.t.Helper()
	out, err := db.newCmd(name, args...).CombinedOutput()
	if err != nil {
		db.t.Fatalf("%s %q: %v\n%s\n%s", name, args, err, out, db.log())
	}
	return strings.TrimSpace(string(out))
}

// query returns the answer to an SQL statement.
func (db *postgresServer) query(sql string) string {
	db.t.Helper()
	return db.mustRun("psql", "-At", "-v", "ON_ERROR_STOP=1", "-c", sql)
}

// name returns the name that all of the server's processes show.
func (db *postgresServer) name() string { return "db-" + filepath.Base(filepath.Dir(db.dir)) }

func (db *postgresServer) log() string {
	text, _ := os.ReadFile(filepath.Join(db.dir, "log"))
	return string(text[max(0, len(text)-4<<10):])
}

// start starts a server and waits until it answers. The server first replays its log, which takes a minute on a busy
// machine.
func (db *postgresServer) start(dataDir string) {
	db.t.Helper()
	log, err := os.OpenFile(filepath.Join(db.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		db.t.Fatal(err)
	}

	db.server = db.newCmd("postgres", "-D", dataDir, "-k", db.dir, "-c", "cluster_name="+db.name(),
		"-c", "listen_addresses=", "-c", "shared_buffers=16MB", "-c", "max_connections=10")
	// Not a file, so exec makes a pipe, and Wait waits for all processes that have it.
	db.server.Stderr = struct{ io.Writer }{log}
	if err := db.server.Start(); err != nil {
		db.t.Fatal(err)
	}
	db.t.Cleanup(func() {
		db.kill()
		log.Close()
	})

	for end := time.Now().Add(5 * time.Minute); db.newCmd("psql", "-c", "").Run() != nil; sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			db.t.Fatalf("the server does not answer:\n%s", db.log())
		}
	}
}

// kill kills the server with all of its processes, and waits until they are gone. Remaining ones could wait for each
// other's locks forever.
func (db *postgresServer) kill() {
	_ = db.server.Process.Kill()
	for _, pid := range harness.Processes(db.name()) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	_ = db.server.Wait()
}

// startClients starts clients that write until the server is gone. The returned function waits for them, and counts
// the acknowledged rows of the round.
func (db *postgresServer) startClients(round int) (acknowledged func() (rows int)) {
	db.t.Helper()
	var script strings.Builder
	for n := range 100_000 {
		fmt.Fprintf(&script, "insert into told values(%d, %d);\n", round, n)
	}

	var output bytes.Buffer
	inserter, pgbench := db.newCmd("psql"), db.newCmd("pgbench", "-n", "-c", "4", "-T", "600")
	inserter.Stdin = strings.NewReader(script.String())
	inserter.Stdout = &output
	if err := errors.Join(inserter.Start(), pgbench.Start()); err != nil {
		db.t.Fatal(err)
	}
	return func() int {
		_, _ = inserter.Wait(), pgbench.Wait()
		return strings.Count(output.String(), "INSERT 0 1\n")
	}
}
