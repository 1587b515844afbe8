package integration

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/clock"
	"dfs/net/testenv"
)

// The programs of TestKillsAndReloadsLoseNoConfirmedWrite. step stores a word, and returns when fsync or close has
// confirmed it.
const (
	// In WAL mode SQLite takes any error of a lock for "busy", also that of an ended mount. statvfs tells them apart.
	databaseSteps = `
db = sqlite3.connect(file, timeout=10, isolation_level=None)
def step(word, n, tries=60):
    try:
        db.execute("insert into t values (?)", (word,))
    except sqlite3.OperationalError as e:
        if str(e) != "database is locked" or tries == 1:
            raise
        os.statvfs(".")
        step(word, n, tries - 1)`
	appendSteps = `
f = os.open(file, os.O_WRONLY|os.O_APPEND)
def step(word, n):
    os.write(f, word.encode() + b"\n")
    os.fsync(f) if n % 2 else os.close(os.dup(f))`
	mapSteps = `
m = mmap.mmap(os.open(file, os.O_RDWR), 0)
def step(word, n): m[16*n:16*n+len(word)] = word.encode(); m.flush()`
	// A container whose volume is a bind mount. It saves files in a new directory, as tar does.
	containerSteps = `
assert os.system("mount --bind volume /mnt") == 0
os.chdir("/mnt")
def step(word, n):
    os.makedirs(str(n//8), exist_ok=True)
    f = os.open("/mnt/%d/%d" % (n//8, n), os.O_WRONLY|os.O_CREAT|os.O_EXCL)
    os.write(f, word.encode() + b"\n"); os.close(f)`
)

// steadyProgram is a program that works all the time. After an error it is started again.
type steadyProgram struct {
	peer             *harness.Peer
	file, stepScript string

	mayFail        atomic.Bool  // its daemon was killed, and it has not worked since
	completedSteps atomic.Int64 // steps
	confirmed      []string
	errors         map[string]int
}

func (p *steadyProgram) run(ctx context.Context, t *testing.T) {
	p.errors = map[string]int{}
	for n := 0; ctx.Err() == nil; {
		var wrapper []string
		if p.stepScript == containerSteps {
			wrapper = []string{"unshare", "--mount"}
		}
		py := harness.NewPython(t, wrapper...)
		_, err := py.Run(fmt.Sprintf("os.chdir(%q); file = %q%s", p.peer.Mount, p.file, p.stepScript))
		for ; err == nil && clock.Sleep(ctx, 30*time.Millisecond); n++ {
			word := fmt.Sprint(p.peer.Name(), ":", n)
			if _, err = py.Run(fmt.Sprintf("step(%q, %d)", word, n)); err == nil {
				p.confirmed = append(p.confirmed, word)
				p.completedSteps.Add(1)
			}
		}
		if err != nil {
			p.errors[err.Error()]++
			if !p.mayFail.Load() {
				t.Errorf("%s: %s on %s, step %d: %v", time.Now().UTC(), p.file, p.peer.Name(), n, err)
			}
		}
		py.Kill()
	}
}

// verifyConfirmed compares the words that another machine finds with the confirmed ones.
func (p *steadyProgram) verifyConfirmed(t *testing.T, reader *harness.Python) {
	reader.Must(t, fmt.Sprintf("file = %q", p.file))
	query := `open(file).read().replace("\0", " ").strip()`
	switch p.stepScript {
	case databaseSteps:
		reader.Want(t, `db = sqlite3.connect(file); db.execute("pragma integrity_check").fetchone()[0]`, "ok")
		query = `" ".join(row[0] for row in db.execute("select * from t"))`
	case containerSteps:
		query = `"".join(open(d + "/" + name).read() for d, _, names in os.walk(file) for name in names)`
	}

	found := map[string]bool{}
	for _, word := range strings.Fields(reader.Must(t, query)) {
		if found[word] {
			t.Errorf("%s has %s twice", p.file, word)
		}
		found[word] = true
	}
	for _, word := range p.confirmed {
		if !found[word] {
			t.Errorf("%s lacks %s", p.file, word)
		}
	}
	t.Logf("%s on %s: %d steps; errors after kills: %v", p.file, p.peer.Name(), len(p.confirmed), p.errors)
}

// A reload gives no error, and a kill only on its own machine. Every confirmed byte is there once.
func TestKillsAndReloadsLoseNoConfirmedWrite(t *testing.T) {
	harness.Parallel(t)
	if os.Geteuid() != 0 {
		harness.SkipOrFail(t, "needs root, for a bind mount")
	}

	c := harness.Start(t, 3, harness.Options{Args: longCutOffArgs})
	first, second := c.Peer(1), c.Peer(2)
	startPython(t, first.Mount).Must(t, `
for name, mode in ("shared.db", "delete"), ("wal1.db", "wal"), ("wal2.db", "wal"):
    db = sqlite3.connect(name); db.executescript("pragma journal_mode=%s; create table t(word)" % mode); db.close()
for name in "log", "mapped": os.close(rw(name))
os.truncate("mapped", 8<<20); os.mkdir("volume")`)

	programs := []*steadyProgram{
		{peer: first, file: "shared.db", stepScript: databaseSteps},
		{peer: second, file: "shared.db", stepScript: databaseSteps},
		{peer: first, file: "wal1.db", stepScript: databaseSteps},
		{peer: second, file: "wal2.db", stepScript: databaseSteps},
		{peer: first, file: "log", stepScript: appendSteps}, {peer: second, file: "log", stepScript: appendSteps},
		{peer: first, file: "mapped", stepScript: mapSteps}, {peer: second, file: "volume", stepScript: containerSteps},
	}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, program := range programs {
		running.Go(func() { program.run(ctx, t) })
	}

	awaitProgress := func() {
		for _, program := range programs {
			stepsBefore := program.completedSteps.Load()
			waitUntil(t, program.file+" works on "+program.peer.Name(), func() bool {
				return program.completedSteps.Load() >= stepsBefore+2
			})
			program.mayFail.Store(false)
		}
	}
	awaitProgress()

	rng := testenv.PCG(t, 1, 1)
	kills := 0
	for round := 0; round < harness.SizeByTier(6, 200) && !t.Failed(); round++ {
		p := c.Peer(1 + rng.IntN(3))
		kill := rng.IntN(2) == 0
		if round < 4 { // each case once
			p = c.Peer(1 + round%2)
			kill = round < 2
		}

		if kill {
			for _, program := range programs {
				program.mayFail.Store(program.peer == p)
			}
			kills++
			p.Crash()
		} else {
			p.Reload()
		}
		p.WaitReady()
		awaitProgress()
	}

	stop()
	running.Wait()
	reader := startPython(t, c.Peer(3).Mount)
	replaced := 0
	for _, program := range programs {
		program.verifyConfirmed(t, reader)
	}

	for _, p := range c.Peers() {
		replaced += p.CountInLog("replacing the mount") - p.CountInLog("were lost with that daemon") -
			p.CountInLog("programs have lost their file locks")
	}
	t.Logf("%d of %d kills ended the mount without a loss", replaced, kills)
	if replaced > max(kills/10, 2) {
		t.Fail()
	}
}
