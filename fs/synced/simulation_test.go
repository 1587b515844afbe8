package synced

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/net/testenv"
)

// simulation is a drive and two laptops, on a clock of their own. Everything runs in one goroutine, so a seed repeats.
type simulation struct {
	t       testing.TB
	rng     *rand.Rand
	now     time.Time
	drive   *site
	a, b    *laptop
	hook    func(*treeCall) // runs before each call of a laptop
	onSleep func()
	trace   [][]any         // for a failure
	saved   map[string]bool // bytes that somebody has saved, and nobody has overwritten or removed
	saves   int
	cloneState
}

// site is a disk with the people who work on it. They sync all that they do.
type site struct {
	*memDisk
	sim      *simulation
	name     string
	watchers []*laptop
}

type laptop struct {
	*site
	pair    *FolderPair
	ignore  []string
	failure [2]error // of every call to a side
}

// treeCall is a call of a Tree that a hook may let fail.
type treeCall struct {
	by          *laptop
	side        pairSide
	op, path    string
	to          string
	err         error
	takesEffect bool // in spite of err
}

var errMachineOff = errors.New("the machine is off")

func newSimulation(t testing.TB, seed uint64, ignore ...string) *simulation {
	sim := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(2e9, 0), saved: map[string]bool{}}
	sim.everWritten = map[string]bool{}
	sim.record("seed", seed)

	sim.drive = &site{memDisk: newMemDisk(2e6), sim: sim, name: "drive"}
	sim.a = &laptop{site: &site{memDisk: newMemDisk(1e6), sim: sim, name: "a"}, ignore: ignore}
	sim.b = &laptop{site: &site{memDisk: newMemDisk(3e6), sim: sim, name: "b"}, ignore: ignore}

	for _, l := range sim.laptops() {
		l.start()
		l.watchers, sim.drive.watchers = []*laptop{l}, append(sim.drive.watchers, l)
		l.unite()
	}
	return sim
}

func (sim *simulation) laptops() []*laptop  { return []*laptop{sim.a, sim.b} }
func (sim *simulation) sites() []*site      { return []*site{sim.a.site, sim.drive, sim.b.site} }
func (sim *simulation) record(words ...any) { sim.trace = append(sim.trace, words) }

func (sim *simulation) require(ok bool, format string, args ...any) {
	if ok {
		return
	}
	sim.t.Helper()

	var story strings.Builder
	for _, words := range sim.trace[max(1, len(sim.trace)-200):] {
		fmt.Fprintln(&story, words...)
	}
	for _, p := range sim.sites() {
		fmt.Fprintf(&story, "%s: %q\n", p.name, p.files())
	}

	sim.t.Fatalf("%v: %s\n%s%+v\n%+v", sim.trace[0], fmt.Sprintf(format, args...), &story,
		sim.a.pair.Report(), sim.b.pair.Report())
}

func (sim *simulation) must(err error) {
	if err != nil {
		sim.t.Helper()
		sim.require(false, "%v", err)
	}
}

func (l *laptop) start() {
	sim := l.sim
	open := func(s pairSide, p *site) TreeOpener {
		return func(context.Context) (Tree, error) {
			t := hookedTree{p, l, s}
			return t, t.intercept("open", ".", "", func() error { return nil })
		}
	}

	sim.now = sim.now.Add(time.Second)
	l.failure = [2]error{}
	var err error
	l.pair, err = New(Options{
		ID:      strings.Repeat(l.name, 8),
		Local:   open(local, l.site),
		Drive:   open(drive, sim.drive),
		Ignore:  l.ignore,
		Workers: 1,
		Now:     func() time.Time { return sim.now },
		Sleep: func(_ context.Context, d time.Duration) bool {
			sim.now = sim.now.Add(max(d, 0))
			if sim.onSleep != nil {
				sim.onSleep()
			}
			return true
		},
	})
	if err != nil {
		sim.t.Fatal(err)
	}
	l.pair.chunking = tinyChunks
	if l == sim.b { // so every history covers both kinds of scan
		l.pair.outlineThreshold = 0
	}
}

func (l *laptop) unite() { l.sim.must(l.pair.Unite(context.Background())) }

func (l *laptop) chooseKeep() {
	l.sim.record(l.name, "keeps")
	l.sim.must(l.pair.Keep(context.Background()))
}

func (l *laptop) setIgnore(list ...string) {
	l.sim.record(l.name, "ignores", list)
	l.sim.must(l.pair.DropPatterns(context.Background(), list))
	l.ignore = list
	l.start()
}

// runRound runs a round, and then clears the injected failures.
func (l *laptop) runRound() error {
	l.sim.record("round of", l.name)
	err := l.pair.Round(context.Background())
	if l.failure[local] == errMachineOff {
		l.start()
	}
	l.failure = [2]error{}
	return err
}

// settle runs rounds until both laptops are idle, or only stuck files can be left.
func (sim *simulation) settle() {
	for range 8 {
		sim.now = sim.now.Add(failureDelayMax)
		sim.a.runRound()
		sim.b.runRound()
		if sim.a.pair.Report().State == Equal && sim.b.pair.Report().State == Equal {
			return
		}
	}
}

// converge settles, and checks that all sites are equal and have lost no bytes. It returns the files.
func (sim *simulation) converge() map[string]string {
	sim.t.Helper()
	sim.hook, sim.onSleep = nil, nil
	sim.settle()

	files := sim.drive.files()
	for _, l := range sim.laptops() {
		sim.require(l.pair.Report().State == Equal && maps.Equal(l.files(), files), "%s is not equal", l.name)
	}

	named := slices.Collect(maps.Values(files))
	for data := range sim.saved {
		sim.require(slices.Contains(named, data), "%q is lost", data)
	}

	sim.hook = func(c *treeCall) {
		sim.require(!c.isMutation() || c.path == c.by.pair.markerName() || strings.HasPrefix(c.path, basePath) ||
			(c.op == "unlink" && path.Dir(c.path) == chunksDir),
			"a further round of %s calls %s %s", c.by.name, c.op, c.path)
	}
	for _, l := range sim.laptops() {
		l.start()
		sim.must(l.runRound())
	}
	sim.hook = nil
	return files
}

// requireConvergesTo converges, and compares the files with pairs of paths and bytes.
func (sim *simulation) requireConvergesTo(pairs ...string) {
	sim.t.Helper()
	sim.converge()
	sim.drive.requireFiles(pairs...)
}

// requireFiles compares all files with pairs of paths and bytes. Only empty directories are listed, as "/".
func (p *site) requireFiles(pairs ...string) {
	p.sim.t.Helper()
	want := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		want[pair[0]] = pair[1]
	}
	p.sim.require(maps.Equal(p.files(), want), "%s should have %q", p.name, want)
}

// files includes drafts and staged files.
func (p *site) files() map[string]string {
	files := map[string]string{}
	for top, n := range p.root.children {
		if top == StateDir || (strings.HasPrefix(top, StateDir) && len(top) == len(p.sim.a.pair.markerName())) {
			continue
		}
		n.walk(top, func(name string, n *memInode) {
			if n.Kind != Dir {
				files[name] = n.data
			} else if len(n.children) == 0 {
				files[name] = "/"
			}
		})
	}
	return files
}

func (p *site) notify(paths ...string) {
	for _, l := range p.watchers {
		for _, name := range paths {
			if name != "" {
				l.pair.Hint(name)
			}
		}
	}
}

func (p *site) recordUserAction(what string, paths ...string) {
	p.sim.record("user of", p.name, what, paths)
	p.journal = nil
	p.notify(paths...)
}

// ensureInode returns the inode of a path. It removes whatever is in its way.
func (p *site) ensureInode(name string, kind FileKind) *memInode {
	if n := p.find(name); n != nil && n.Kind == kind && kind != Symlink {
		return n
	}
	p.ensureInode(path.Dir(name), Dir)
	p.remove(name)
	p.sim.must(p.Create(name, FileInfo{Kind: kind, Perm: 0o644}, "", strings.NewReader("")))
	p.recordUserAction("makes", name)
	return p.find(name)
}

func (p *site) write(name, data string) { p.writeTo(p.ensureInode(name, File), name, data) }

func (p *site) writeTo(n *memInode, name, data string) {
	delete(p.sim.saved, n.data)
	p.setData(n, data)
	n.durable = n.inodeContents
	p.sim.saved[data] = true
	p.sim.everWritten[data] = true
	p.recordUserAction("writes "+data, name)
}

func (p *site) remove(name string) {
	if l, _ := p.lookupEntry(name); l.to != nil {
		l.to.walk(name, func(_ string, n *memInode) {
			delete(p.sim.saved, n.data)
			p.free = append(p.free, n.Ino)
			n.writers = 0
		})
		l.set(nil)
		p.recordUserAction("removes", name)
	}
}

func (p *site) move(from, to string) {
	if p.Rename(from, to, NoReplace) == nil {
		p.recordUserAction("renames", from, to)
	}
}

func (p *site) setAttrs(name string, perm uint16, mtime int64) {
	p.SetAttrs(name, perm, mtime)
	p.sync(name)
	p.recordUserAction("sets attributes of", name)
}

// hookedTree is a site as a laptop's pair sees it.
type hookedTree struct {
	*site
	by   *laptop
	side pairSide
}

func (c *treeCall) isMutation() bool {
	return !slices.Contains([]string{"open", "stat", "list", "read", "writers", "source", "sync"}, c.op)
}

func (t hookedTree) intercept(op, name, to string, act func() error) error {
	c := &treeCall{by: t.by, side: t.side, op: op, path: name, to: to}
	if t.sim.hook != nil && t.by.failure[t.side] == nil {
		t.sim.hook(c)
	}
	if err := t.by.failure[t.side]; err != nil {
		return err
	}

	if c.err != nil && !c.takesEffect {
		return c.err
	}

	err := act()
	if c.isMutation() && op != "write" && !strings.HasPrefix(name, StateDir+"/") {
		t.sim.record("   ", t.by.name, op, name, to, t.side, err)
		t.notify(name, to)
	}
	if c.err != nil {
		return c.err
	}
	return err
}

func (t hookedTree) Stat(p string) (info FileInfo, err error) {
	err = t.intercept("stat", p, "", func() error { info, err = t.memDisk.Stat(p); return err })
	return info, err
}

func (t hookedTree) List(p string) (list map[string]FileInfo, err error) {
	err = t.intercept("list", p, "", func() error { list, err = t.memDisk.List(p); return err })
	return list, err
}

func (t hookedTree) Read(p string, use func(io.Reader) error) error {
	return t.intercept("read", p, "", func() error { return t.memDisk.Read(p, use) })
}

func (t hookedTree) interceptEach(op string, paths []string, act func(string) error) []error {
	return forEach(paths, func(p string) error { return t.intercept(op, p, "", func() error { return act(p) }) })
}

func (t hookedTree) Writers(paths []string) []error {
	return t.interceptEach("writers", paths, t.checkNoWriter)
}
func (t hookedTree) Sync(paths []string) []error { return t.interceptEach("sync", paths, t.sync) }
func (t hookedTree) Unlink(p string) error {
	return t.interceptEach("unlink", []string{p}, t.memDisk.Unlink)[0]
}
func (t hookedTree) Rmdir(p string) error {
	return t.interceptEach("rmdir", []string{p}, t.memDisk.Rmdir)[0]
}

func (t hookedTree) Create(p string, as FileInfo, replaces string, content io.Reader) error {
	return t.intercept("create", p, "", func() error {
		err := t.memDisk.Create(p, as, replaces, content)
		if err == nil && t.side == drive {
			t.sim.sentBytes += len(t.find(p).data)
		}
		return err
	})
}

func (t hookedTree) WriteAt(p string, data []byte, off int64) error {
	return t.intercept("write", p, "", func() error { return t.memDisk.WriteAt(p, data, off) })
}

func (t hookedTree) SetAttrs(p string, perm uint16, mtime int64) error {
	return t.intercept("setattrs", p, "", func() error { return t.memDisk.SetAttrs(p, perm, mtime) })
}

func (t hookedTree) Rename(from, to string, how RenameMode) error {
	return t.intercept("rename", from, to, func() error {
		if how == Exchange {
			t.checkDraft(from)
		}
		return t.memDisk.Rename(from, to, how)
	})
}

// disruption is a fault or a concurrent change that is injected right before a call.
type disruption struct {
	name string
	act  func(*simulation, *treeCall)
}

func (a disruption) inject(sim *simulation, c *treeCall) {
	sim.record("!", a.name, "before", c.by.name, c.op, c.path, c.side)
	a.act(sim, c)
}

func (sim *simulation) cutDrivePower() {
	sim.drive.cutPower(sim.rng)
	sim.drive.notify(".") // events were missed
}

var injectedFaults = []disruption{
	{"a crash", func(_ *simulation, c *treeCall) { c.by.failure = [2]error{errMachineOff, errMachineOff} }},
	{"a power cut of the laptop", func(sim *simulation, c *treeCall) {
		c.by.failure = [2]error{errMachineOff, errMachineOff}
		c.by.cutPower(sim.rng)
	}},
	{"a power cut of the drive", func(sim *simulation, c *treeCall) {
		c.by.failure[drive] = errMachineOff
		sim.cutDrivePower()
	}},
	{"an error", func(_ *simulation, c *treeCall) { c.err = syscall.EIO }},
	{"a lost answer", func(_ *simulation, c *treeCall) {
		c.err = syscall.EIO
		c.takesEffect = true
	}},
}

// injectAtEveryCall repeats a round of laptop a once for each of its calls and each disruption.
func injectAtEveryCall(t *testing.T, seed uint64, disruptions []disruption, prepare, check func(*simulation)) {
	injectAtCalls(t, seed, 1, disruptions, prepare, check)
}

// longStride is the stride for rounds with many calls.
var longStride = testenv.ByTier(5, 1, 1)

// injectAtCalls is injectAtEveryCall for one call in stride. The disruptions begin at different calls.
func injectAtCalls(t *testing.T, seed uint64, stride int, disruptions []disruption, prepare, check func(*simulation)) {
	for i, a := range disruptions {
		for n, struck := i%stride, true; struck; n += stride {
			sim := newSimulation(t, seed)
			calls := 0
			prepare(sim)
			sim.rng = rand.New(rand.NewPCG(seed, uint64(n)))

			sim.hook = func(c *treeCall) {
				calls++
				if calls > n {
					sim.hook = nil
					a.inject(sim, c)
				}
			}

			sim.a.runRound()
			struck = sim.hook == nil
			sim.hook = nil
			check(sim)
		}
	}
}
