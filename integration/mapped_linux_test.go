package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// mappedDatabases are Python programs. Each defines connect, add and rows for a database in the working directory.
var mappedDatabases = []struct{ name, program, refusal, data string }{
	{"sqlite", `
def connect():
    db = sqlite3.connect("db", isolation_level=None)
    db.executescript("pragma journal_mode=wal; create table if not exists t(n)")
    return db
def add(n): db.execute("insert into t values(?)", [n])
def rows(): return [n for n, in db.execute("select n from t")]`, "locking protocol", "db-wal"},
	{"lmdb", `connect = lambda: lmdb.open(".")` + lmdbRows, "LockError", "data.mdb"},
	{"lmdb-file", `connect = lambda: lmdb.open("db", subdir=False)` + lmdbRows, "LockError", "db"},
}

const lmdbRows = `
import lmdb
def add(n):
    with db.begin(write=True) as t: t.put(b"%d" % n, b"")
def rows():
    with db.begin() as t: return [int(k) for k, _ in t.cursor()]`

// startSystemPython runs a program in dir, with the modules of the distribution.
func startSystemPython(t *testing.T, dir, program string) *harness.Python {
	t.Helper()
	py := harness.NewPython(t, "sh", "-c", `exec /usr/bin/python3 "$@"`)
	if _, err := py.Run("import lmdb, tdb"); err != nil {
		harness.SkipOrFail(t, "the packages python3-lmdb and python3-tdb are missing")
	}
	py.Must(t, fmt.Sprintf("os.chdir(%q)\n%s", dir, program))
	return py
}

// A database whose users share a memory map is open on one machine at a time.
func TestMappedDatabaseOpensOnOneMachineAtATime(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	for _, db := range mappedDatabases {
		t.Run(db.name, func(t *testing.T) {
			localDir, remoteDir := c.Peer(1).Path(db.name), c.Peer(2).Path(db.name)
			must(t, os.Mkdir(localDir, 0o755)) // so the first locks are granted under a reservation
			first, neighbour := startSystemPython(t, localDir, db.program), startSystemPython(t, localDir, db.program)
			first.Must(t, "db = connect(); add(1)")

			second := startSystemPython(t, remoteDir, db.program)
			if _, err := second.Run("db = connect(); add(2)"); err == nil ||
				!strings.Contains(err.Error(), db.refusal) {
				t.Fatalf("the second machine got %v; the first one has %s", err, first.Must(t, "add(3); rows()"))
			}
			if out, _ := c.Peer(2).Ctl("events"); strings.Count(out, "/"+db.name+"/") != 1 ||
				!strings.Contains(out, "is open on "+c.Peer(1).Name()) {
				t.Errorf("events:\n%s", out)
			}

			neighbour.Must(t, "db = connect(); add(3); db.close()")
			harness.Shell(t, remoteDir, `cp -r . "$PWD.copy"`)
			startSystemPython(t, remoteDir+".copy", db.program).Want(t, "db = connect(); rows()", "[1, 3]")

			first.Must(t, "add(4); db.close()")
			second.Must(t, "db = connect(); add(5)")
			second.Kill()
			first.Want(t, "db = connect(); add(6); rows()", "[1, 3, 4, 5, 6]")
		})
	}
}

// The holder sleeps past its session, and another machine opens the database. The old program cannot write any more,
// not even to the file that it had not locked and that nobody has changed.
func TestMappedDatabaseRefusesWritesOfFormerHolder(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store")
	var formerHolders, newHolders []*harness.Python
	for _, db := range mappedDatabases {
		must(t, os.Mkdir(laptop.Path(db.name), 0o755))
		formerHolders = append(formerHolders, startSystemPython(t, laptop.Path(db.name),
			fmt.Sprintf("%s\ndb = connect(); add(1); data = os.open(%q, os.O_RDWR)", db.program, db.data)))
	}

	// A waiting request ends the session sooner.
	const lock = `f = open("../bell", "w"); fcntl.flock(f, fcntl.LOCK_EX)`
	formerHolders[0].Must(t, lock)
	// This program opens as LMDB does, and the session ends between its two requests.
	halfOpened := startSystemPython(t, server.Path("lmdb"), `f = open("lock.mdb", "r+")`)
	halfOpened.Want(t, "fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB, 1)", "EAGAIN")

	laptop.Freeze()
	startSystemPython(t, server.Path("sqlite"), lock)
	halfOpened.Want(t, "fcntl.lockf(f, fcntl.LOCK_SH, 1)", "EAGAIN")
	for i, db := range mappedDatabases {
		newHolders = append(newHolders, startSystemPython(t, server.Path(db.name), db.program))
		newHolders[i].Want(t, "db = connect(); rows()", "[1]")
	}

	laptop.Thaw()
	waitUntil(t, "the laptop knows of its loss", func() bool { return laptop.CountInLog("lost their file locks") > 0 })
	for i, db := range mappedDatabases {
		newHolders[i].Must(t, "add(2)")
		for _, write := range []string{"os.pwrite(data, bytes(9999), 0); os.fsync(data)", "add(3)"} {
			if _, err := formerHolders[i].Run(write); err == nil {
				t.Errorf("%s: the sleeper could run %s", db.name, write)
			}
		}
		formerHolders[i].Kill()
		newHolders[i].Must(t, "add(4); db.close()")
		startSystemPython(t, laptop.Path(db.name), db.program).Want(t, "db = connect(); rows()", "[1, 2, 4]")
	}
}

// The kernel sends the pages of all programs through the descriptor that has mapped the file last. Here a crash during
// an unlock has made that one fail.
func TestMappedDatabaseKeepsCommitsBesideFailedDescriptor(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	voter, p := c.Peer(1), c.Peer(2)
	startProgram := func() *harness.Python { return startSystemPython(t, p.Mount, mappedDatabases[0].program) }
	writer, idle, failed, newcomer := startProgram(), startProgram(), startProgram(), startProgram()
	writer.Must(t, "db = connect(); add(1)")
	idle.Must(t, "db = connect(); rows()")
	failed.Must(t, `
import mmap, threading
f = open("db-shm", "r+b"); m = mmap.mmap(f.fileno(), 0); m.flush()`)
	harness.ReadTree(t, voter.Mount) // ends the delegations, whose unsent changes could end the mount

	waitUntil(t, "a crash interrupts an unlock", func() bool {
		failed.Must(t, "fcntl.lockf(f, fcntl.LOCK_SH, 1, 999)")
		voter.Freeze()
		failed.Must(t, `
u = threading.Thread(target=fcntl.lockf, args=(f, fcntl.LOCK_UN, 1, 999)); u.start(); u.join(0.1)`)
		restart := p.CrashWithoutRestart()
		voter.Thaw()
		restart()
		p.WaitReady()
		_, err := failed.Run("u.join(); fcntl.lockf(f, fcntl.LOCK_SH, 1, 999)")
		return err != nil
	})

	writer.Must(t, "add(2)")
	confirmed := "1, 2"
	tryAdd := func(py *harness.Python, prelude string, row int) {
		if _, err := py.Run(fmt.Sprintf("%sadd(%d)", prelude, row)); err == nil {
			confirmed += fmt.Sprint(", ", row)
		}
	}

	p.Crash() // the next daemon makes the kernel write and drop its pages
	p.WaitReady()
	tryAdd(newcomer, "db = connect(); ", 3)
	tryAdd(writer, "", 4)

	for _, py := range []*harness.Python{writer, idle, failed, newcomer} {
		py.Kill()
	}
	startProgram().Want(t, "db = connect(); sorted({"+confirmed+"} - set(rows()))", "[]")
}

// TDB holds no lock by which the drive could recognize it. These uses are safe on all kernels.
func TestTDBWorksOnTwoMachinesUnmappedOrInTurn(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	const program = `
def connect(name, flags=0): return tdb.open(name, 0, flags, os.O_RDWR | os.O_CREAT)
def add(db, n): db[b"%d" % n] = b"x"; return len(list(db.keys()))
unmapped = connect("unmapped.tdb", tdb.NOMMAP)`
	users := []*harness.Python{
		startSystemPython(t, c.Peer(1).Mount, program),
		startSystemPython(t, c.Peer(2).Mount, program),
	}
	for n := 1; n <= 4; n++ {
		py := users[n%2]
		py.Want(t, fmt.Sprintf(`add(unmapped, %d)`, n), fmt.Sprint(n))
		py.Want(t, fmt.Sprintf(`db = connect("turns.tdb"); n = add(db, %d); db.close(); n`, n), fmt.Sprint(n))
	}
}
