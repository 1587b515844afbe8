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

// database is a PostgreSQL server with its clients.
type database struct {
	t      *testing.T
	bin    string // directory of the PostgreSQL programs
	dir    string // local directory for socket and log
	server *exec.Cmd
}

// check tests that all acknowledged rows of a round exist, and that the other tables are consistent.
func (d *database) check(round, rows int) {
	d.t.Helper()
	if kept := d.ask(fmt.Sprintf("select count(*) >= %d from told where round = %d", rows, round)); kept != "t" ||
		rows == 0 {
		d.t.Errorf("round %d: a client was told of %d rows, and not all are there", round, rows)
	}
	if balanced := d.ask(books); balanced != "t" {
		d.t.Errorf("round %d: the books do not balance", round)
	}
	d.t.Logf("round %d: %d rows, and %s transactions in all", round, rows,
		d.ask("select count(*) from pgbench_history"))
}

// books asks whether the sums are equal to which each transaction of pgbench adds the same amount.
const books = `select count(distinct s) = 1 from (
	select sum(abalance) s from pgbench_accounts union all select sum(tbalance) from pgbench_tellers union all
	select sum(bbalance) from pgbench_branches union all select coalesce(sum(delta), 0) from pgbench_history) sums`

// newDatabase creates the directory db on the drive. It belongs to nobody, and no other user has access.
func newDatabase(t *testing.T, c *harness.Cluster) *database {
	t.Helper()
	initdb, err := filepath.EvalSymlinks(harness.NeedProgram(t, "initdb", "postgresql"))
	if err != nil {
		t.Fatal(err)
	}

	d := &database{t: t, bin: filepath.Dir(initdb), dir: t.TempDir()}
	err = os.Mkdir(c.Peer(1).Path("db"), 0o700)
	if os.Geteuid() == 0 {
		err = errors.Join(err, os.Chown(c.Peer(1).Path("db"), nobody, nobody), os.Chown(d.dir, nobody, nobody),
			os.Chmod(filepath.Dir(d.dir), 0o755), os.Chmod(filepath.Join(c.Peer(1).Mount, "../../.."), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// command returns a command that runs a PostgreSQL program as nobody.
func (d *database) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(d.bin, name), args...)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "PGHOST="+d.dir, "PGDATABASE=postgres", "PGUSER=owner", "LC_ALL=C")
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

func (d *database) do(name string, args ...string) string {
	d.t.Helper()
	out, err := d.command(name, args...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s %q: %v\n%s\n%s", name, args, err, out, d.log())
	}
	return strings.TrimSpace(string(out))
}

// ask returns the answer to an SQL statement.
func (d *database) ask(sql string) string {
	d.t.Helper()
	return d.do("psql", "-At", "-v", "ON_ERROR_STOP=1", "-c", sql)
}

// name returns the name that all of the server's processes show.
func (d *database) name() string { return "db-" + filepath.Base(filepath.Dir(d.dir)) }

func (d *database) log() string {
	text, _ := os.ReadFile(filepath.Join(d.dir, "log"))
	return string(text[max(0, len(text)-4<<10):])
}

// start starts a server and waits until it answers. The server first replays its log, which takes a minute on a busy
// machine.
func (d *database) start(data string) {
	d.t.Helper()
	log, err := os.OpenFile(filepath.Join(d.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}

	d.server = d.command("postgres", "-D", data, "-k", d.dir, "-c", "cluster_name="+d.name(), "-c", "listen_addresses=",
		"-c", "shared_buffers=16MB", "-c", "max_connections=10")
	// Not a file, so exec makes a pipe, and Wait waits for all processes that have it.
	d.server.Stderr = struct{ io.Writer }{log}
	if err := d.server.Start(); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() {
		d.kill()
		log.Close()
	})

	for end := time.Now().Add(5 * time.Minute); d.command("psql", "-c", "").Run() != nil; after(50 * time.Millisecond) {
		if time.Now().After(end) {
			d.t.Fatalf("the server does not answer:\n%s", d.log())
		}
	}
}

// kill kills the server with all of its processes, and waits until they are gone. Remaining ones could wait for each
// other's locks forever.
func (d *database) kill() {
	_ = d.server.Process.Kill()
	for _, pid := range harness.Processes(d.name()) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	_ = d.server.Wait()
}

// work starts clients that write until the server is gone. The result told then returns how many rows of a round were
// acknowledged.
func (d *database) work(round int) (told func() (rows int)) {
	d.t.Helper()
	var script strings.Builder
	for n := range 100_000 {
		fmt.Fprintf(&script, "insert into told values(%d, %d);\n", round, n)
	}

	var heard bytes.Buffer
	one, many := d.command("psql"), d.command("pgbench", "-n", "-c", "4", "-T", "600")
	one.Stdin = strings.NewReader(script.String())
	one.Stdout = &heard
	if err := errors.Join(one.Start(), many.Start()); err != nil {
		d.t.Fatal(err)
	}
	return func() int {
		_, _ = one.Wait(), many.Wait()
		return strings.Count(heard.String(), "INSERT 0 1\n")
	}
}
