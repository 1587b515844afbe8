package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// mustHaveEnded checks that calls of a program fail because their mount has ended.
func mustHaveEnded(t *testing.T, y *harness.Python, calls ...string) {
	t.Helper()
	if _, err := y.Run(calls[0]); err == nil { // a call that waits for the end gets ECONNABORTED
		t.Fatalf("%s has succeeded", calls[0])
	}
	for _, call := range calls {
		y.Want(t, call, "ENOTCONN")
	}
}

// loseAWrite kills the daemon while it has a large write to the file "lost" only in its memory. It returns the writer,
// whose descriptor is f.
func loseAWrite(t *testing.T, p *harness.Peer) (y *harness.Python) {
	t.Helper()
	until(t, "the daemon dies before its flush", func() bool {
		y = pythonIn(t, p.Mount)
		y.Must(t, `f = rw("lost", os.O_TRUNC); os.write(f, b"synced"); os.fsync(f); os.write(f, b"x" * (512<<10))`)
		p.Crash()
		p.WaitReady()
		return y.Must(t, fmt.Sprintf("os.stat(%q).st_size", p.Path("lost"))) == "6"
	})
	return y
}

func TestACrashThatLosesAWriteEndsTheMount(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 2, harness.Options{Args: patientCalls})
	p := c.Peer(1)

	script, rival := pythonIn(t, p.Mount), pythonIn(t, c.Peer(2).Mount)
	script.Must(t, `
import subprocess
mine, shared = rw("mine"), rw("shared"); fcntl.flock(shared, fcntl.LOCK_SH)
subprocess.run(["flock", "0"], stdin=mine, check=True)`)

	y := loseAWrite(t, p)
	mustHaveEnded(t, y, `os.fsync(f)`, `os.pread(f, 9, 0)`, `rw("lost")`)
	mustHaveEnded(t, script, `os.write(mine, b"x")`)
	awaitEventKind(t, p, "mount ended")

	p.Reload()
	y = pythonIn(t, p.Mount)
	y.Want(t, `os.fsync(rw("lost"))`, "EIO")
	y.Must(t, `os.fsync(rw("lost")); os.fsync(rw("mine"))`)
	for _, other := range []*harness.Python{y, rival} {
		other.Want(t, `fcntl.flock(rw("mine"), fcntl.LOCK_EX|fcntl.LOCK_NB)`, "EAGAIN")
	}
	rival.Must(t, `fcntl.flock(rw("shared"), fcntl.LOCK_EX|fcntl.LOCK_NB)`)
	script.Kill()
	rival.Must(t, `fcntl.flock(rw("mine"), fcntl.LOCK_EX)`)
}

// Another machine takes a name that is only in the journal.
func TestACrashThatLosesANameEndsTheMount(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 2, harness.Options{Args: patientCalls})
	p := c.Peer(2)

	round := 0
	y, rival := pythonIn(t, p.Mount), pythonIn(t, c.Peer(1).Mount)
	until(t, "the daemon dies before it has sent the name", func() bool {
		round++
		y.Must(t, fmt.Sprintf(`
import signal
d = "%d/"; os.mkdir(d); f = rw(d + "f"); os.fsync(f)
os.link(d + "f", d + "name"); os.kill(%d, signal.SIGSTOP)`, round, p.Daemon()))
		restart := p.CrashAndWait()
		_, err := rival.Run(fmt.Sprintf(`os.mkdir("%d/name")`, round))
		restart()
		p.WaitReady()
		return err == nil
	})

	mustHaveEnded(t, y, `os.fsync(f)`)
}

func TestSmallWritesOutliveACrash(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 2, harness.Options{Args: patientCalls})
	other, p := c.Peer(1), c.Peer(2)
	y, rival := pythonIn(t, p.Mount), pythonIn(t, other.Mount)
	rival.Must(t, `
def put(name, text, more=0): f = rw(name, more); os.write(f, text); os.close(f)
put("old", b"...."); put("log", b"0")`)
	y.Must(t, fmt.Sprintf(`
import signal
os.mkdir("d"); files = [rw("old"), rw("log", os.O_APPEND), rw("new")]
for f in files: os.write(f, b"1")
files.append(rw("d/log", os.O_APPEND)); os.write(files[3], b"1")
os.kill(%d, signal.SIGSTOP) # while only the journal has that file`, p.Daemon()))

	p.Crash()
	y.Must(t, `for f in files: os.write(f, b"2")`)
	p.Crash()
	y.Must(t, `for f in files: os.write(f, b"3"); os.fsync(f)`)

	rival.Want(t, `" ".join(open(name).read() for name in ("old", "log", "new", "d/log"))`, "123. 0123 123 123")

	// They never replace newer bytes.
	until(t, "the daemon dies before its flush", func() bool {
		y.Must(t, `os.pwrite(files[0], b"mine", 0)`)
		restart := p.CrashAndWait()
		flushed := rival.Must(t, `before = open("old").read(); put("old", b"last"); before`) == "mine"
		restart()
		p.WaitReady()
		_, err := y.Run(`os.fsync(files[0])`)
		return !flushed || err != nil
	})
	mustHaveEnded(t, y, `os.fsync(files[0])`)
	mustRead(t, p.Path("old"), []byte("last"))
}

// crashes are the two ways in which a crash may go. The second one always ends the mount.
var crashes = []func(*testing.T, *harness.Peer){
	func(_ *testing.T, p *harness.Peer) { p.Crash(); p.WaitReady() },
	func(t *testing.T, p *harness.Peer) { loseAWrite(t, p) },
}

// The checkpointer syncs files that other processes have written, and then gives up the log that could restore them.
func TestPostgreSQLOutlivesACrash(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, harness.Options{Args: patientCalls})
	p := c.Peer(1)
	d := newDatabase(t, c)
	d.do("initdb", "-D", p.Path("db"), "-U", "owner", "-A", "trust", "--no-locale", "--no-sync")
	d.start(p.Path("db"))

	for i, crash := range crashes {
		// The process of the COPY extends the table's file, and keeps it open.
		d.ask(fmt.Sprintf("create table t%d(n int, pad char(300) default '')", i))
		client := d.command("psql", "-v", "ON_ERROR_STOP=1")
		in, err := client.StdinPipe()
		must(t, err)
		out, err := client.StdoutPipe()
		must(t, err)
		must(t, client.Start())
		fmt.Fprintf(in, "copy t%d(n) from stdin;\n%s\\.\n", i, strings.Repeat("1\n", 9000))
		_, err = fmt.Fscanf(out, "COPY 9000\n")
		must(t, err)

		crash(t, p)
		t.Log("checkpoint:", d.command("psql", "-c", "checkpoint").Run())
		in.Close()
		d.kill()
		_ = client.Wait()

		d.start(p.Path("db"))
		if rows := d.ask(fmt.Sprintf("select count(*) from t%d", i)); rows != "9000" {
			t.Errorf("crash %d has left %s rows", i, rows)
		}
	}
}

// An idle process keeps the index of the write-ahead log alive, which names the bytes of an unsynced commit.
func TestSQLiteOutlivesACrash(t *testing.T) {
	harness.Together(t)
	p := harness.Start(t, 1, harness.Options{Args: patientCalls}).Peer(1)
	for i, crash := range crashes {
		connect := func() *harness.Python {
			y := pythonIn(t, p.Mount)
			y.Must(t, fmt.Sprintf(`db = sqlite3.connect("db%d", isolation_level=None); sql = db.executescript`, i))
			y.Must(t, `sql("pragma journal_mode=wal; pragma synchronous=normal; create table if not exists t(x)")`)
			return y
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
