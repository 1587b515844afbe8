package handover

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/integration/promise"
	"dfs/net/testenv"
)

var cellFilter = flag.String("cells", "", "run the cells of package promise that match this regular expression")

// TestMappedPagesAndReloadsKeepPromises runs the cells of package promise that integration/home cannot. Events take
// seconds here, so the cells of one observer share theirs.
func TestMappedPagesAndReloadsKeepPromises(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and starts clusters")
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the python3 of a version manager starts slowly

	isOldKernel := !harness.UnlockFlushesMappedPages(t)
	for _, event := range promise.Events {
		cells := slices.DeleteFunc(promise.Cells(*cellFilter), func(c promise.Cell) bool {
			unlocksMapping := c.Write.IsMapped() && c.Call.ReleasedLock() == promise.File
			return c.Event != event || !c.NeedsRealMount() || (unlocksMapping && isOldKernel)
		})
		if len(cells) > 0 {
			t.Run(string(event), func(t *testing.T) { runCells(t, event, cells) })
		}
	}
}

func runCells(t *testing.T, event promise.Event, cells []promise.Cell) {
	servers := 1
	if event == promise.NewLeader {
		servers = 3
	}
	needsNet := event == promise.LostLink || event == promise.NewLeader
	c := harness.Start(t, servers, harness.Options{Net: needsNet})
	writer := c.AddWithFlags("--no-store") // so unsent data is lost with it

	for _, observer := range promise.Observers {
		b := cellBatch{t: t, cluster: c, event: event, observer: observer, writer: writer}
		b.cells = slices.DeleteFunc(slices.Clone(cells), func(c promise.Cell) bool { return c.Observer != observer })
		if len(b.cells) > 0 {
			b.run()
		}
	}
}

// cellBatch runs cells that have the same observer and event. Each call has its own process, because a name change
// flushes all files of its caller.
type cellBatch struct {
	t        *testing.T
	cluster  *harness.Cluster
	event    promise.Event
	observer promise.Observer
	cells    []promise.Cell

	writer, reader, leader *harness.Peer
	programs               map[promise.Call]*harness.Python
	taskID                 string
	warned                 bool // by the snapshot
}

// path returns the path of one of a cell's files in a mount.
func (b *cellBatch) path(p *harness.Peer, c promise.Cell, name string) string {
	return p.Path(string(b.observer), c.String(), name)
}

func (b *cellBatch) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *cellBatch) mustCtl(p *harness.Peer, args ...string) string {
	b.t.Helper()
	out, code := p.Ctl(args...)
	if code != 0 {
		b.t.Fatalf("dfsctl %.3q exits with code %d: %s", args, code, out)
	}
	return out
}

// forEachCell calls fn for several cells at once, and reports its errors.
func (b *cellBatch) forEachCell(fn func(promise.Cell) error) (ok bool) {
	errs := make([]error, len(b.cells))
	forEachParallel(b.cells, healthyMax, func(i int, c promise.Cell) {
		if err := fn(c); err != nil {
			errs[i] = fmt.Errorf("-cells %v: %w", c, err)
		}
	})
	err := errors.Join(errs...)
	if err != nil {
		b.t.Error(err)
	}
	return err == nil
}

func (b *cellBatch) run() {
	b.chooseMachines()
	b.prepareDirectories()

	if b.observer == promise.DependentTask {
		b.runTask()
	} else {
		b.runPrograms()
	}
	endEvent := b.causeEvent()

	if b.observer == promise.Snapshot {
		taken, err := b.reader.Admin.CreateSnapshot(b.t.Context(), "/"+string(b.observer), "now", false)
		b.must(err)
		b.warned = slices.Contains(taken.Missed, b.writer.Name())
	}
	b.forEachCell(func(c promise.Cell) error {
		seen, err := b.observe(c, b.observer)
		if err != nil {
			return err
		}
		return c.Check(seen)
	})

	endEvent()
	b.finish()
}

// chooseMachines lets another server than the leader observe, if there is one.
func (b *cellBatch) chooseMachines() {
	b.cluster.WaitHealthy()
	b.leader = b.cluster.Leader(b.t, b.writer)
	b.reader = b.leader
	for _, p := range b.cluster.Peers() {
		if p != b.leader && p != b.writer {
			b.reader = p
		}
	}
}

// prepareDirectories creates the cells' files, and waits until the writer has the delegations that they call for.
func (b *cellBatch) prepareDirectories() {
	b.must(os.Mkdir(b.reader.Path(string(b.observer)), 0o755))
	for _, c := range b.cells {
		if name := b.dataPath(b.reader, c); !exists(name) {
			b.must(createSynced(name, c.Write.Data()))
		}
	}
	if !b.forEachCell(b.createFiles) {
		b.t.FailNow()
	}

	var wantDelegated int
	for _, c := range b.cells {
		if c.Directory != promise.WriteThrough {
			wantDelegated += 1 + len(c.OldFiles())
		}
	}
	for deadline := time.Now().Add(5 * time.Minute); ; {
		if !b.forEachCell(b.keepBusy) {
			b.t.FailNow()
		}
		delegated := int(b.writer.Metric("dfs_delegated_inodes"))
		if delegated >= wantDelegated {
			return
		}
		if time.Now().After(deadline) {
			b.t.Fatalf("the writer has %d delegations, want %d", delegated, wantDelegated)
		}
	}
}

// dataPath returns a file with the bytes that a cell writes. It is on the drive, so that tasks can read it.
func (b *cellBatch) dataPath(p *harness.Peer, c promise.Cell) string {
	return p.Path(fmt.Sprint("bytes-", len(c.Write.Data())))
}

func (b *cellBatch) createFiles(c promise.Cell) error {
	creator := b.reader
	if c.Directory == promise.New {
		creator = b.writer
	}

	err := errors.Join(
		os.Mkdir(b.path(b.reader, c, ""), 0o755),
		createSynced(b.path(b.reader, c, promise.OuterLock), nil),
		statAll(b.path(b.writer, c, "")),
		os.Mkdir(b.path(creator, c, promise.DataDir), 0o755),
	)
	for name, data := range c.OldFiles() {
		err = errors.Join(err, createSynced(b.path(creator, c, name), data))
	}
	err = errors.Join(err, statAll(b.path(b.writer, c, promise.DataDir)), statAll(b.path(creator, c, promise.DataDir)))

	if err == nil && c.Directory == promise.WriteBackTree {
		dir := filepath.Join("/", string(b.observer), c.String(), promise.DataDir)
		_, err = b.reader.Admin.SetLayout(b.t.Context(), dir, "commit=writeback")
	}
	return err
}

// keepBusy makes the writer acquire a cell's directory if it should, and then syncs that directory.
func (b *cellBatch) keepBusy(c promise.Cell) (err error) {
	dir := b.path(b.writer, c, promise.DataDir)
	if c.Directory == promise.Acquired || c.Directory == promise.WriteBackTree {
		for range 3 {
			err = errors.Join(err, os.Mkdir(dir+"/probe", 0o755), unix.Rmdir(dir+"/probe"))
		}
	}

	f, openErr := os.Open(dir)
	return errors.Join(err, openErr, f.Sync(), f.Close())
}

func createSynced(name string, data []byte) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func statAll(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		_, statErr := entry.Info()
		err = cmp.Or(err, statErr)
	}
	return err
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// programPrelude follows pythonHelpers.
const programPrelude = `
import fcntl
files = {}

def fd(name, flags=0):
    if name not in files:
        files[name] = open_file(name, os.O_RDWR | flags)
    return files[name]

def contents(name):
    with open(name, "rb") as file:
        return file.read()

def store_mapped(name, data):
    if os.fstat(fd(name)).st_size < len(data):
        os.ftruncate(fd(name), len(data))
    map_file(fd(name))
    ctypes.memmove(maps[-1], data, len(data))
`

// statements translates a cell's program into Python, one statement for each step.
func (b *cellBatch) statements(c promise.Cell) (statements []string) {
	templates := map[string]string{
		"open":      `fd(PATH)`,
		"write":     `write(fd(PATH), contents(DATA))`,
		"fsync":     `os.fsync(fd(PATH))`,
		"close":     `close(files.pop(PATH))`,
		"rename":    `os.rename(FILE, PATH)`,
		"create":    `create(PATH, b"")`,
		"mkdir":     `os.mkdir(PATH)`,
		"unlink":    `os.unlink(PATH)`,
		"lock":      `fcntl.lockf(fd(PATH), fcntl.LOCK_EX, 1, 0)`,
		"lock-more": `fcntl.lockf(fd(PATH), fcntl.LOCK_EX, 1, 2)`,
		"downgrade": `fcntl.lockf(fd(PATH), fcntl.LOCK_SH, 1, 0)`,
		"unlock":    `fcntl.lockf(fd(PATH), fcntl.LOCK_UN, 3, 0)`,
		"succeed":   `pass`,
	}
	if c.Write.Creates() {
		templates["open"] = `fd(PATH, os.O_CREAT | os.O_EXCL)`
	}
	if c.Write.IsMapped() {
		templates["write"] = `store_mapped(PATH, contents(DATA))`
	}

	for _, step := range c.Call.Steps() {
		paths := strings.NewReplacer(
			"PATH", fmt.Sprintf("%q", b.path(b.writer, c, step.Path)),
			"FILE", fmt.Sprintf("%q", b.path(b.writer, c, promise.File)),
			"DATA", fmt.Sprintf("%q", b.dataPath(b.writer, c)),
		)
		statements = append(statements, paths.Replace(templates[step.Verb]))
	}
	return statements
}

// runPrograms leaves the writes and calls of all cells to the end, so that little time passes before the event.
func (b *cellBatch) runPrograms() {
	b.programs = map[promise.Call]*harness.Python{}
	var calls []promise.Call
	lastSteps := map[promise.Call][]string{}

	for _, c := range b.cells {
		if b.programs[c.Call] == nil {
			calls = append(calls, c.Call)
			b.programs[c.Call] = harness.NewPython(b.t)
			b.programs[c.Call].Must(b.t, pythonHelpers+programPrelude)
		}
		statements := b.statements(c)
		write := slices.IndexFunc(c.Call.Steps(), func(s promise.Step) bool { return s.Verb == "write" })
		b.programs[c.Call].Must(b.t, strings.Join(statements[:write], "\n"))
		lastSteps[c.Call] = append(lastSteps[c.Call], statements[write:]...)
	}

	forEachParallel(calls, len(calls), func(_ int, call promise.Call) {
		if _, err := b.programs[call].Run(strings.Join(lastSteps[call], "\n")); err != nil {
			b.t.Errorf("the program of %s fails: %v", call, err)
		}
	})
}

// runTask runs the programs of all cells as one task on the writer, and returns when it has succeeded.
func (b *cellBatch) runTask() {
	script := pythonHelpers + programPrelude
	for _, c := range b.cells {
		script += strings.Join(b.statements(c), "\n") + "\n"
	}

	out := b.mustCtl(b.writer, "run", "--detach", "--peer", b.writer.Name(), "--", "python3", "-c", script)
	b.taskID = strings.Fields(out)[0]
	b.mustCtl(b.writer, "task", "wait", b.taskID)
}

func (b *cellBatch) causeEvent() (end func()) {
	isolate := func(p *harness.Peer) { b.cluster.Isolate(slices.Index(b.cluster.Peers(), p) + 1) }

	switch b.event {
	case promise.LostLink:
		isolate(b.writer)
		return b.cluster.Heal
	case promise.NewLeader:
		isolate(b.leader)
		return b.cluster.Heal
	case promise.PowerCut: // its disk keeps too much, but nothing reads that before the observer has looked
		b.writer.Kill()
		for _, program := range b.programs {
			program.Kill()
		}
		b.programs = nil
		return b.writer.Restart
	case promise.Reload:
		b.writer.Reload()
	}
	return func() {}
}

func (b *cellBatch) observe(c promise.Cell, observer promise.Observer) (seen promise.Observation, err error) {
	top := b.path(b.reader, c, "")
	switch observer {
	case promise.DependentTask:
		return b.observeInTask(filepath.Join(top, c.Call.ObservedPath()))
	case promise.Snapshot:
		top = b.reader.Path(string(b.observer), ".snapshots", "now", c.String())
		seen.Warned = b.warned
	case promise.NextHolder:
		f, err := os.Open(filepath.Join(top, c.Call.ReleasedLock()))
		if err != nil {
			return seen, ignoreMissing(err)
		}
		defer f.Close()
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_RDLCK}); err != nil {
			return seen, err
		}
	}

	seen.HasMarker = exists(filepath.Join(top, c.Call.MarkerPath()))
	seen.Data, err = os.ReadFile(filepath.Join(top, c.Call.ObservedPath()))
	seen.Exists = err == nil
	return seen, ignoreMissing(err)
}

func (b *cellBatch) observeInTask(name string) (promise.Observation, error) {
	const missing = 42
	script := fmt.Sprintf(`test -e "$0" || exit %d; cat "$0"`, missing)
	out, code := b.reader.Ctl("run", "--after", b.taskID, "--peer", b.reader.Name(), "--", "sh", "-c", script, name)
	switch code {
	case 0:
		return promise.Observation{Exists: true, Data: []byte(out)}, nil
	case missing:
		return promise.Observation{}, nil
	}
	return promise.Observation{}, fmt.Errorf("the dependent task exits with code %d: %.200s", code, out)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// finish ends the programs. Data that the observer has missed must arrive now, unless the power has failed or the
// program is told that it has lost its locks.
func (b *cellBatch) finish() {
	b.cluster.WaitHealthy()
	if b.event == promise.PowerCut {
		return
	}

	errs := map[promise.Call]error{}
	for call, program := range b.programs {
		_, errs[call] = program.Run("msync()\nwhile descriptors: close(descriptors[0])")
		program.Kill()
	}

	b.forEachCell(func(c promise.Cell) error {
		if errs[c.Call] != nil && c.MayLoseLocks() {
			return nil
		}
		seen, err := b.observe(c, promise.OtherMount)
		return cmp.Or(errs[c.Call], err, c.CheckEnd(seen))
	})
}
