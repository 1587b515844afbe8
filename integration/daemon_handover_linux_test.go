package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// startPython returns a program whose working directory is dir. Its function rw opens or creates a file.
func startPython(t *testing.T, dir string) *harness.Python {
	t.Helper()
	py := harness.NewPython(t)
	py.Must(t, fmt.Sprintf("os.chdir(%q); rw = lambda name, more=0: os.open(name, os.O_RDWR|os.O_CREAT|more)", dir))
	return py
}

// longCutOffArgs lets programs wait for a daemon that starts slowly on a busy machine.
var longCutOffArgs = []string{"--cut-off-after", "2m"}

// forCrashAndReload runs a test once with crashes, and once with reloads.
func forCrashAndReload(t *testing.T, test func(t *testing.T, restart func(*harness.Peer))) {
	harness.Parallel(t)
	for name, restart := range map[string]func(*harness.Peer){
		"crash":  (*harness.Peer).Crash,
		"reload": (*harness.Peer).Reload,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			test(t, restart)
		})
	}
}

func TestProgramsOutliveTheirDaemon(t *testing.T) {
	forCrashAndReload(t, func(t *testing.T, restart func(*harness.Peer)) {
		c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs, NoTrash: true})
		p, other := c.Peer(1), c.Peer(2)
		must(t, os.Mkdir(p.Path("work"), 0o755))
		py := startPython(t, p.Path("work"))
		py.Must(t, `
a, log, gone, mapped = rw("a"), rw("log", os.O_APPEND), rw("gone"), rw("mapped")
nameless = os.open(".", os.O_RDWR|os.O_TMPFILE)
for f in a, log, gone, mapped, nameless: os.write(f, b"0"*5000); os.fsync(f)
os.unlink("gone")
m, listing = mmap.mmap(mapped, 5000), os.open(".", os.O_RDONLY)
os.listdir(listing)
os.mkdir("new"); f = rw("new/closed"); os.write(f, b"journalled"); os.close(f)`)

		for round := range 2 {
			restart(p)
			py.Must(t, fmt.Sprintf("digit = b'%d'", round+1))
			py.Must(t, `
later = [rw("later%d" % i) for i in range(8)] # they must not get the numbers of the old handles
os.fchmod(a, 0o600); m[0:1] = digit; m.flush()
for f in a, log, gone, nameless: os.write(f, digit); os.fsync(f)`)
		}

		py.Want(t, `os.getcwd()`, p.Path("work"))
		py.Want(t, `len(os.listdir(listing)), sum(os.fstat(f).st_size for f in later)`, "(12, 0)")
		zeros := strings.Repeat("0", 4999)
		mustRead(t, other.Path("work", "a"), []byte(zeros+"012"))
		mustRead(t, other.Path("work", "log"), []byte(zeros+"012"))
		mustRead(t, other.Path("work", "mapped"), []byte("2"+zeros))
		mustRead(t, other.Path("work", "new", "closed"), []byte("journalled"))

		// The new daemon knows which inodes the kernel has cached.
		py.Want(t, `m[0:2]`, "20")
		startPython(t, other.Path("work")).Must(t, `f = rw("mapped"); os.write(f, b"ab"); os.close(f); rw("more")`)
		py.Want(t, `m[0:2]`, "ab")
		py.Want(t, `len(os.listdir(listing))`, "13")

		// The leader deletes other files without a name, but not the open ones.
		const countInodes = `s = os.statvfs("."); s.f_files - s.f_ffree`
		before := py.Must(t, countInodes)
		must(t, os.Remove(other.Path("work", "new", "closed")))
		waitUntil(t, "a removed file is deleted", func() bool { return py.Must(t, countInodes) != before })
		py.Want(t, `
for f in gone, nameless: os.posix_fadvise(f, 0, 0, os.POSIX_FADV_DONTNEED)
os.pread(gone, 9, 4999) + os.pread(nameless, 9, 4999)`, "012012")
	})
}

func TestLocksOutliveTheirDaemon(t *testing.T) {
	forCrashAndReload(t, func(t *testing.T, restart func(*harness.Peer)) {
		c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
		p, other := c.Peer(1), c.Peer(2)
		py, remotePy := startPython(t, p.Mount), startPython(t, other.Mount)
		py.Must(t, `
os.mkdir("new") # there the mount grants the locks itself
whole, ranges, here = rw("whole"), rw("ranges"), rw("new/here")
for f in whole, here: fcntl.flock(f, fcntl.LOCK_EX)
fcntl.lockf(ranges, fcntl.LOCK_EX, 10); fcntl.lockf(ranges, fcntl.LOCK_SH, 10, 20)`)

		restart(p)
		py.Must(t, `os.write(whole, b"x"); os.fsync(whole)`)
		restart(p)
		py.Must(t, `os.write(here, b"x"); os.fsync(here)`)

		for lockCall, want := range map[string]string{
			`fcntl.flock(rw("whole"), fcntl.LOCK_SH|fcntl.LOCK_NB)`:          "EAGAIN",
			`fcntl.flock(rw("new/here"), fcntl.LOCK_SH|fcntl.LOCK_NB)`:       "EAGAIN",
			`fcntl.lockf(rw("ranges"), fcntl.LOCK_SH|fcntl.LOCK_NB, 1, 9)`:   "EAGAIN",
			`fcntl.lockf(rw("ranges"), fcntl.LOCK_EX|fcntl.LOCK_NB, 1, 20)`:  "EAGAIN",
			`fcntl.lockf(rw("ranges"), fcntl.LOCK_SH|fcntl.LOCK_NB, 20, 10)`: "None",
		} {
			remotePy.Want(t, lockCall, want)
		}

		py.Must(t, `fcntl.flock(whole, fcntl.LOCK_UN); os.close(here); os.close(ranges)`)
		remotePy.Must(t, `
for name in "whole", "new/here": fcntl.flock(rw(name), fcntl.LOCK_EX)
fcntl.lockf(rw("ranges"), fcntl.LOCK_EX)`)
	})
}

func TestInnerMountsOutliveTheirDaemon(t *testing.T) {
	forCrashAndReload(t, func(t *testing.T, restart func(*harness.Peer)) {
		p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
		write := nestVolumes(t, p.Path("app"))
		expectSoon(t, "written", write)
		for range 2 {
			restart(p)
			p.WaitReady()
			expectSoon(t, "written again", write)
		}
	})
}

// Another machine changes files, and then takes a lock, while there is no daemon.
func TestInheritedMountNoticesChangesAndLostLocks(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	other, p := c.Peer(1), c.Peer(2)
	py, remotePy := startPython(t, p.Mount), startPython(t, other.Mount)
	remotePy.Must(t, `
def put(name, text): f = rw(name); os.write(f, text); os.utime(f, (1, 1)); os.close(f)
for name in "mapped", "cached", "removed", "lock", "data": put(name, b"old")`)
	py.Want(t, `m = mmap.mmap(rw("mapped"), 3); os.stat("removed"); m[:] + open("cached", "rb").read()`, "oldold")

	restart := p.CrashWithoutRestart()
	remotePy.Must(t, `put("mapped", b"new"); put("cached", b"new"); os.unlink("removed")`)
	restart()

	py.Want(t, `os.stat("removed")`, "ENOENT")
	py.Must(t, `lock, data, reader = rw("lock"), rw("data"), open("data"); fcntl.flock(lock, fcntl.LOCK_EX)`)
	py.Want(t, `m[:] + open("cached", "rb").read()`, "newnew")

	restart = p.CrashWithoutRestart()
	remotePy.Must(t, `fcntl.flock(rw("lock"), fcntl.LOCK_EX); put("data", b"new")`)
	restart()

	wantMountEnded(t, py, `os.write(data, b"bad")`, `os.write(lock, b"bad")`, `reader.read()`)
	awaitEventKind(t, p, "mount ended")
	awaitEventKind(t, p, "locks lost")
	mustRead(t, p.Path("data"), []byte("new"))
}

// Programs wait for the cluster no longer than the limit, and continue when it is back. A close in between still
// releases locks.
func TestInheritedMountFailsCallsUntilClusterReturns(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	p := c.AddWithFlags("--cut-off-after", "8s")
	py := startPython(t, p.Mount)
	py.Must(t, `f, locked = rw("f"), rw("locked"); fcntl.flock(locked, fcntl.LOCK_EX); fcntl.lockf(f, fcntl.LOCK_EX)`)

	server.Kill()
	p.Crash()
	py.Want(t, `os.write(f, b"x")`, "EIO")
	py.Want(t, `os.close(locked)`, "EIO")
	py.Want(t, `os.close(os.dup(f))`, "EIO")

	server.Restart()
	eventually(t, "the open file works again", func() error {
		_, err := py.Run(`os.write(f, b"x"); os.fsync(f)`)
		return err
	})
	startPython(t, server.Mount).Must(t,
		`fcntl.flock(rw("locked"), fcntl.LOCK_EX); fcntl.lockf(rw("f"), fcntl.LOCK_EX)`)
}

func TestReadersOutliveTheirDaemonWhileCutOff(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--cut-off-after", "8s", "--when-cut-off", "read"}})
	p := c.Peer(2)
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f"); os.write(f, b"kept"); os.close(f); f = os.open("f", os.O_RDONLY)`)

	c.Peer(1).Terminate()
	p.Reload()
	py.Want(t, `os.pread(f, 9, 0)`, "kept")
	p.Crash()
	py.Want(t, `os.pread(f, 9, 0)`, "kept")
	py.Want(t, `rw("new")`, "EROFS")

	c.Peer(1).Restart()
	eventually(t, "the mount is writable again", func() error {
		_, err := py.Run(`rw("new")`)
		return err
	})
}

// If no daemon can take the mount over safely, the mount ends and a new one replaces it.
func TestMountIsReplacedWhenHandoverFails(t *testing.T) {
	harness.Parallel(t)
	t.Run("a damaged journal", func(t *testing.T) {
		harness.Parallel(t)
		p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
		py := startPython(t, p.Mount)
		py.Must(t, `f = rw("f")`)

		restart := p.CrashWithoutRestart()
		must(t, os.WriteFile(filepath.Join(p.Data, "journal", "journal.00000009"), seededBytes(1, 500), 0o600))
		restart()
		wantMountEnded(t, py, `os.write(f, b"x")`)
		p.WaitReady()
		mustRead(t, p.Path("f"), nil)
	})
	t.Run("no daemon starts", func(t *testing.T) {
		harness.Parallel(t)
		programs := installInTempDir(t, harness.Program(""))
		p := harness.Start(t, 1, harness.Options{
			ProgramsDir: programs,
			Args:        []string{"--cut-off-after", "3s"},
		}).Peer(1)
		py := startPython(t, p.Mount)
		py.Must(t, `f = rw("f")`)

		must(t, os.Remove(filepath.Join(programs, "dfsd")))
		p.Crash()
		wantMountEnded(t, py, `os.write(f, b"x")`)
		installPrograms(t, harness.Program(""), programs)
		p.WaitReady()
		mustRead(t, p.Path("f"), nil)
		awaitEventKind(t, p, "mount ended")
	})
}
