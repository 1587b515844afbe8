package integration

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"dfs/integration/harness"
)

// mappedCounterScript keeps a number in a shared mapping, and never calls msync.
const mappedCounterScript = `
import struct
SHARED, EXCLUSIVE, UNLOCKED = fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK

class Counter:
    def __init__(self, path, kind):
        self.path, self.kind = path, kind
        self.memory = mmap.mmap(os.open(path, os.O_RDWR), 0)
        self.open()

    def open(self):
        """The close of a read-only descriptor makes the kernel write no pages back."""
        self.fd = os.open(self.path, os.O_RDONLY if self.kind == "flock" else os.O_RDWR)

    def lock(self, mode, byte=0):
        if self.kind == "flock":
            fcntl.flock(self.fd, {SHARED: fcntl.LOCK_SH, EXCLUSIVE: fcntl.LOCK_EX, UNLOCKED: fcntl.LOCK_UN}[mode])
        else:
            command = fcntl.F_OFD_SETLKW if self.kind == "ofd" else fcntl.F_SETLKW
            fcntl.fcntl(self.fd, command, struct.pack("hhqqi4x", mode, 0, byte, 1, 0))

    def add(self):
        self.lock(EXCLUSIVE)
        struct.pack_into("q", self.memory, 0, struct.unpack_from("q", self.memory)[0] + 1)

    def read(self):
        self.lock(SHARED)
        value, = struct.unpack_from("q", self.memory)
        self.lock(UNLOCKED)
        return value

    def add_and_unlock(self): self.add(); self.lock(UNLOCKED)
    def add_and_downgrade(self): self.add(); self.lock(SHARED)
    def add_and_close(self): self.add(); os.close(self.fd); self.open()

    def add_and_exit(self):
        if os.fork() == 0:
            try: self.open(); self.add()
            finally: os._exit(0)
        os.wait()
`

// needPageWriteBack skips the test if an unlock may miss mapped pages on this kernel.
func needPageWriteBack(t *testing.T) {
	if !harness.UnlockFlushesMappedPages(t) {
		t.Skip("before Linux 6.16, a notify does not wait for pages that are being written")
	}
}

// mapCounter starts a program whose variable c is the counter in the file at path.
func mapCounter(t *testing.T, path, lockKind string) *harness.Python {
	py := harness.NewPython(t)
	py.Must(t, mappedCounterScript+fmt.Sprintf("c = Counter(%q, %q)", path, lockKind))
	t.Cleanup(py.Kill)
	return py
}

// runInAll runs statements in all programs at once.
func runInAll(t *testing.T, programs []*harness.Python, statements string) {
	t.Helper()
	var running sync.WaitGroup
	for _, py := range programs {
		running.Go(func() {
			if _, err := py.Run(statements); err != nil {
				t.Errorf("%s: %v", statements, err)
			}
		})
	}
	running.Wait()
}

func TestNextLockHolderSeesMappedStores(t *testing.T) {
	harness.Parallel(t)
	needPageWriteBack(t)
	c := harness.Start(t, 2, harness.Options{})

	for _, kind := range []string{"fcntl", "ofd", "flock"} {
		for _, end := range []string{"unlock", "downgrade", "close", "exit"} {
			name := kind + "-" + end
			t.Run(name, func(t *testing.T) {
				must(t, os.WriteFile(c.Peer(1).Path(name), make([]byte, 8192), 0o644))
				programs := []*harness.Python{
					mapCounter(t, c.Peer(1).Path(name), kind),
					mapCounter(t, c.Peer(2).Path(name), kind),
				}

				for turn := range 4 {
					writer, reader := programs[turn%2], programs[1-turn%2]
					writer.Must(t, "c.add_and_"+end+"()")
					reader.Want(t, "c.read()", fmt.Sprint(turn+1))
					writer.Must(t, "c.lock(UNLOCKED)")
				}

				runInAll(t, programs, "for _ in range(20): c.add_and_"+end+"(); c.lock(UNLOCKED)")
				programs[0].Want(t, "c.read()", "44")
			})
		}
	}
}

// The lock on another byte keeps the reservation from expiring.
func TestEndOfReservationPublishesMappedStores(t *testing.T) {
	harness.Parallel(t)
	needPageWriteBack(t)

	for name, end := range map[string]func(*harness.Peer){
		"recall": func(*harness.Peer) {},
		"stop":   func(p *harness.Peer) { p.Terminate() },
		"reload": (*harness.Peer).Reload,
		"crash":  func(p *harness.Peer) { p.Crash(); p.WaitReady() },
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
			must(t, os.Mkdir(c.Peer(2).Path("new"), 0o755))
			harness.Shell(t, c.Peer(2).Path("new"), "head -c 8192 /dev/zero >counter && sync counter")
			writer := mapCounter(t, c.Peer(2).Path("new/counter"), "fcntl")
			writer.Must(t, "c.lock(SHARED, 1)\nfor _ in range(10): c.add_and_unlock()")

			end(c.Peer(2))

			mapCounter(t, c.Peer(1).Path("new/counter"), "fcntl").Want(t, "c.read()", "10")
		})
	}
}

// A reload needs a moment without requests, in which no page can be written back.
func TestReloadSucceedsBesideBusyMappedCounter(t *testing.T) {
	harness.Parallel(t)
	needPageWriteBack(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})
	must(t, os.WriteFile(c.Peer(1).Path("counter"), make([]byte, 8192), 0o644))
	writer := mapCounter(t, c.Peer(2).Path("counter"), "fcntl")
	writer.Must(t, `
from concurrent.futures import ThreadPoolExecutor
def count():
    added = 0
    while running: c.add_and_unlock(); added += 1
    c.add_and_unlock()
    return added + 1
c.lock(SHARED, 1); running = True; counting = ThreadPoolExecutor().submit(count)`)

	c.Peer(2).Reload()

	added := writer.Must(t, "running = False; counting.result()")
	mapCounter(t, c.Peer(1).Path("counter"), "fcntl").Want(t, "c.read()", added)
}

// The kernel runs at most 64 background requests. Each RELEASE is one, and so is each write of a mapped page.
func TestManyClosesPublishMappedStoresAtOnce(t *testing.T) {
	harness.Parallel(t)
	needPageWriteBack(t)
	c := harness.Start(t, 2, harness.Options{})
	const files = 100
	harness.Shell(t, c.Peer(1).Mount, fmt.Sprintf("truncate -s 4096 $(seq 0 %d)", files-1))
	program := mappedCounterScript + fmt.Sprintf(`counters = [Counter(str(i), "flock") for i in range(%d)]`, files)
	writer := startSystemPython(t, c.Peer(1).Mount, program)
	reader := startSystemPython(t, c.Peer(2).Mount, program)

	writer.Must(t, "for c in counters: c.add()\nfor c in counters: os.close(c.fd)")

	reader.Want(t, "sum(c.read() for c in counters)", fmt.Sprint(files))
	if n := c.Peer(1).CountInLog("cannot give up the locks of a closed file"); n > 0 {
		t.Errorf("%d closes were stuck until their time limit", n)
	}
}

func TestTDBWorksOnTwoMachinesAtOnce(t *testing.T) {
	harness.Parallel(t)
	needPageWriteBack(t)
	c := harness.Start(t, 2, harness.Options{})
	const program = `
db = tdb.open(name, 0, flags, os.O_RDWR | os.O_CREAT)
def count(): db[b"count"] = b"%d" % (int(db.get(b"count") or 0) + 1)
def work():
    for i in range(25):
        db[b"%d-%d" % (os.getpid(), i)] = b"x" * 500
        db.lock_all(); count(); db.unlock_all()
        db.transaction_start(); count(); db.transaction_commit()
def summary(): return len(list(db.keys())), int(db[b"count"])`

	for _, flags := range []string{"DEFAULT", "NOMMAP"} {
		t.Run(strings.ToLower(flags), func(t *testing.T) {
			arguments := fmt.Sprintf("name, flags = %q, tdb.%s", flags+".tdb", flags)
			users := []*harness.Python{
				startSystemPython(t, c.Peer(1).Mount, arguments+program),
				startSystemPython(t, c.Peer(2).Mount, arguments+program),
			}

			runInAll(t, users, "work()")

			for _, py := range users {
				py.Want(t, "summary()", "(51, 100)")
			}
		})
	}
}
