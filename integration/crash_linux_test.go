package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// wantMountEnded checks that calls of a program fail because their mount has ended.
func wantMountEnded(t *testing.T, py *harness.Python, calls ...string) {
	t.Helper()
	if _, err := py.Run(calls[0]); err == nil { // a call that waits for the end gets ECONNABORTED
		t.Fatalf("%s has succeeded", calls[0])
	}
	for _, call := range calls {
		py.Want(t, call, "ENOTCONN")
	}
}

// crashAndLoseWrite kills the daemon while it has a large write to the file "lost" only in its memory. It returns the
// writer, whose descriptor is f.
func crashAndLoseWrite(t *testing.T, p *harness.Peer) (py *harness.Python) {
	t.Helper()
	waitUntil(t, "the daemon dies before its flush", func() bool {
		py = startPython(t, p.Mount)
		py.Must(t, `f = rw("lost", os.O_TRUNC); os.write(f, b"synced"); os.fsync(f); os.write(f, b"x" * (512<<10))`)
		p.Crash()
		p.WaitReady()
		return py.Must(t, fmt.Sprintf("os.stat(%q).st_size", p.Path("lost"))) == "6"
	})
	return py
}

func TestCrashThatLosesWriteEndsMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	p := c.Peer(1)

	script, remotePy := startPython(t, p.Mount), startPython(t, c.Peer(2).Mount)
	script.Must(t, `
import subprocess
mine, shared = rw("mine"), rw("shared"); fcntl.flock(shared, fcntl.LOCK_SH)
subprocess.run(["flock", "0"], stdin=mine, check=True)`)

	py := crashAndLoseWrite(t, p)
	wantMountEnded(t, py, `os.fsync(f)`, `os.pread(f, 9, 0)`, `rw("lost")`)
	wantMountEnded(t, script, `os.write(mine, b"x")`)
	awaitEventKind(t, p, "mount ended")

	p.Reload()
	py = startPython(t, p.Mount)
	py.Want(t, `os.fsync(rw("lost"))`, "EIO")
	py.Must(t, `os.fsync(rw("lost")); os.fsync(rw("mine"))`)
	for _, other := range []*harness.Python{py, remotePy} {
		other.Want(t, `fcntl.flock(rw("mine"), fcntl.LOCK_EX|fcntl.LOCK_NB)`, "EAGAIN")
	}

	remotePy.Must(t, `fcntl.flock(rw("shared"), fcntl.LOCK_EX|fcntl.LOCK_NB)`)
	script.Kill()
	remotePy.Must(t, `fcntl.flock(rw("mine"), fcntl.LOCK_EX)`)
}

// Another machine takes a name that is only in the journal.
func TestCrashThatLosesNameEndsMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	p := c.Peer(2)

	round := 0
	py, remotePy := startPython(t, p.Mount), startPython(t, c.Peer(1).Mount)
	waitUntil(t, "the daemon dies before it has sent the name", func() bool {
		round++
		py.Must(t, fmt.Sprintf(`
import signal
d = "%d/"; os.mkdir(d); f = rw(d + "f"); os.fsync(f)
os.link(d + "f", d + "name"); os.kill(%d, signal.SIGSTOP)`, round, p.Daemon()))
		restart := p.CrashWithoutRestart()
		_, err := remotePy.Run(fmt.Sprintf(`os.mkdir("%d/name")`, round))
		restart()
		p.WaitReady()
		return err == nil
	})

	wantMountEnded(t, py, `os.fsync(f)`)
}

func TestSmallWritesOutliveACrash(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	other, p := c.Peer(1), c.Peer(2)
	py, remotePy := startPython(t, p.Mount), startPython(t, other.Mount)
	remotePy.Must(t, `
def put(name, text, more=0): f = rw(name, more); os.write(f, text); os.close(f)
put("old", b"...."); put("log", b"0")`)
	py.Must(t, fmt.Sprintf(`
import signal
os.mkdir("d"); files = [rw("old"), rw("log", os.O_APPEND), rw("new")]
for f in files: os.write(f, b"1")
files.append(rw("d/log", os.O_APPEND)); os.write(files[3], b"1")
os.kill(%d, signal.SIGSTOP) # while only the journal has that file`, p.Daemon()))

	p.Crash()
	py.Must(t, `for f in files: os.write(f, b"2")`)
	p.Crash()
	py.Must(t, `for f in files: os.write(f, b"3"); os.fsync(f)`)

	remotePy.Want(t, `" ".join(open(name).read() for name in ("old", "log", "new", "d/log"))`, "123. 0123 123 123")

	// Replayed writes never replace newer bytes.
	waitUntil(t, "the daemon dies before its flush", func() bool {
		py.Must(t, `os.pwrite(files[0], b"mine", 0)`)
		restart := p.CrashWithoutRestart()
		flushed := remotePy.Must(t, `before = open("old").read(); put("old", b"last"); before`) == "mine"
		restart()
		p.WaitReady()
		_, err := py.Run(`os.fsync(files[0])`)
		return !flushed || err != nil
	})
	wantMountEnded(t, py, `os.fsync(files[0])`)
	mustRead(t, p.Path("old"), []byte("last"))
}

// crashVariants kill the daemon. The second one loses a write, and so always ends the mount.
var crashVariants = []func(*testing.T, *harness.Peer){
	func(_ *testing.T, p *harness.Peer) { p.Crash(); p.WaitReady() },
	func(t *testing.T, p *harness.Peer) { crashAndLoseWrite(t, p) },
}

// The checkpointer syncs files that other processes have written, and then gives up the log that could restore them.
func TestPostgreSQLOutlivesACrash(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: longCutOffArgs})
	p := c.Peer(1)
	db := newPostgresServer(t, c)
	db.mustRun("initdb", "-D", p.Path("db"), "-U", "owner", "-A", "trust", "--no-locale", "--no-sync")
	db.start(p.Path("db"))

	for i, crash := range crashVariants {
		// The process of the COPY extends the table's file, and keeps it open.
		db.query(fmt.Sprintf("create table t%d(n int, pad char(300) default '')", i))
		client := db.newCmd("psql", "-v", "ON_ERROR_STOP=1")
		stdin, err := client.StdinPipe()
		must(t, err)
		stdout, err := client.StdoutPipe()
		must(t, err)
		must(t, client.Start())
		fmt.Fprintf(stdin, "copy t%d(n) from stdin;\n%s\\.\n", i, strings.Repeat("1\n", 9000))
		_, err = fmt.Fscanf(stdout, "COPY 9000\n")
		must(t, err)

		crash(t, p)
		t.Log("checkpoint:", db.newCmd("psql", "-c", "checkpoint").Run())

		stdin.Close()
		db.kill()
		_ = client.Wait()

		db.start(p.Path("db"))
		if rows := db.query(fmt.Sprintf("select count(*) from t%d", i)); rows != "9000" {
			t.Errorf("crash %d has left %s rows", i, rows)
		}
	}
}

// An idle process keeps the index of the write-ahead log alive, which names the bytes of an unsynced commit.
func TestSQLiteOutlivesACrash(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
	for i, crash := range crashVariants {
		connect := func() *harness.Python {
			py := startPython(t, p.Mount)
			py.Must(t, fmt.Sprintf(`db = sqlite3.connect("db%d", isolation_level=None); sql = db.executescript`, i))
			py.Must(t, `sql("pragma journal_mode=wal; pragma synchronous=normal; create table if not exists t(x)")`)
			return py
		}

		writer, idle := connect(), connect()
		writer.Must(t, `sql("insert into t values ('synced'); pragma wal_checkpoint(restart)")`)
		writer.Must(t, `sql("insert into t values (randomblob(30000))")`)

		crash(t, p)
		writer.Kill()
		writer = connect()
		const insert = `sql("insert into t values ('later')")`
		if _, err := writer.Run(insert); err != nil { // the first fsync reports a loss
			writer.Must(t, insert)
		}

		writer.Must(t, `db.close()`)
		idle.Must(t, `db.close()`)
		reader := connect()
		reader.Want(t, `db.execute("pragma integrity_check").fetchone()[0]`, "ok")
		reader.Want(t, `[x for x, in db.execute("select x from t where typeof(x) = 'text'")]`, "['synced', 'later']")
	}
}
