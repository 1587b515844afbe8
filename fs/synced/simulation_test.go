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
	t           testing.TB
	rng         *rand.Rand
	now         time.Time
	drive       *site
	a, b        *laptop
	hook        func(*treeCall) // runs before each call of a laptop
	onSleep     func()
	trace       [][]any         // printed when the test fails
	mustSurvive map[string]bool // contents that a user has saved, and no user has overwritten or removed
	saves       int
	cloneState
}

// site is the disk of a laptop or of the drive. Its methods act as a user, whose changes are durable at once.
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
	caller      *laptop
	side        pairSide
	op, path    string
	to          string
	err         error
	takesEffect bool // in spite of err
}

var errMachineOff = errors.New("the machine is off")

func newSimulation(t testing.TB, seed uint64, ignore ...string) *simulation {
	sim := &simulation{
		t:           t,
		rng:         rand.New(rand.NewPCG(seed, 1)),
		now:         time.Unix(2e9, 0),
		mustSurvive: map[string]bool{},
	}
	sim.everWritten = map[string]bool{}
	sim.record("seed", seed)

	sim.drive = &site{memDisk: newMemDisk(2e6), sim: sim, name: "drive"}
	sim.a = &laptop{site: &site{memDisk: newMemDisk(1e6), sim: sim, name: "a"}, ignore: ignore}
	sim.b = &laptop{site: &site{memDisk: newMemDisk(3e6), sim: sim, name: "b"}, ignore: ignore}

	for _, l := range sim.laptops() {
		l.restart()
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

	var report strings.Builder
	for _, words := range sim.trace[max(1, len(sim.trace)-200):] {
		fmt.Fprintln(&report, words...)
	}
	for _, s := range sim.sites() {
		fmt.Fprintf(&report, "%s: %q\n", s.name, s.files())
	}

	sim.t.Fatalf("%v: %s\n%s%+v\n%+v", sim.trace[0], fmt.Sprintf(format, args...), &report,
		sim.a.pair.Report(), sim.b.pair.Report())
}

func (sim *simulation) must(err error) {
	if err != nil {
		sim.t.Helper()
		sim.require(false, "%v", err)
	}
}

func (l *laptop) restart() {
	sim := l.sim
	openerFor := func(side pairSide, p *site) TreeOpener {
		return func(context.Context) (Tree, error) {
			t := hookedTree{p, l, side}
			return t, t.intercept("open", ".", "", func() error { return nil })
		}
	}

	sim.now = sim.now.Add(time.Second)
	l.failure = [2]error{}
	var err error
	l.pair, err = New(Options{
		ID:      strings.Repeat(l.name, 8),
		Local:   openerFor(local, l.site),
		Drive:   openerFor(drive, sim.drive),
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
	l.restart()
}

// runRound runs a round, and then clears the injected failures.
func (l *laptop) runRound() error {
	l.sim.record("round of", l.name)
	err := l.pair.Round(context.Background())
	if l.failure[local] == errMachineOff {
		l.restart()
	}
	l.failure = [2]error{}
	return err
}

// syncUntilIdle runs rounds until both laptops are idle, or only stuck files can be left.
func (sim *simulation) syncUntilIdle() {
	for range 8 {
		sim.now = sim.now.Add(failureDelayMax)
		sim.a.runRound()
		sim.b.runRound()
		if sim.a.pair.Report().State == Equal && sim.b.pair.Report().State == Equal {
			return
		}
	}
}

// converge syncs until idle, and checks that all sites are equal and have lost no bytes. It returns the files.
func (sim *simulation) converge() map[string]string {
	sim.t.Helper()
	sim.hook, sim.onSleep = nil, nil
	sim.syncUntilIdle()

	files := sim.drive.files()
	for _, l := range sim.laptops() {
		sim.require(l.pair.Report().State == Equal && maps.Equal(l.files(), files), "%s is not equal", l.name)
	}

	contents := slices.Collect(maps.Values(files))
	for data := range sim.mustSurvive {
		sim.require(slices.Contains(contents, data), "%q is lost", data)
	}

	sim.hook = func(c *treeCall) {
		sim.require(!c.isMutation() || c.path == c.caller.pair.markerPath() || strings.HasPrefix(c.path, basePath) ||
			(c.op == "unlink" && path.Dir(c.path) == chunksDir),
			"a further round of %s calls %s %s", c.caller.name, c.op, c.path)
	}
	for _, l := range sim.laptops() {
		l.restart()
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
func (s *site) requireFiles(pairs ...string) {
	s.sim.t.Helper()
	want := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		want[pair[0]] = pair[1]
	}
	s.sim.require(maps.Equal(s.files(), want), "%s should have %q", s.name, want)
}

// files returns the contents of all files by path, including drafts and staged files.
func (s *site) files() map[string]string {
	files := map[string]string{}
	for top, n := range s.root.children {
		if top == StateDir || markerOrItsDir.MatchString(top) {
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

func (s *site) notify(paths ...string) {
	for _, l := range s.watchers {
		for _, name := range paths {
			if name != "" {
				l.pair.Hint(name)
			}
		}
	}
}

func (s *site) recordUserAction(action string, paths ...string) {
	s.sim.record("user of", s.name, action, paths)
	s.journal = nil
	s.notify(paths...)
}

// ensureInode returns the inode of a path. It replaces entries of another kind.
func (s *site) ensureInode(name string, kind FileKind) *memInode {
	if n := s.find(name); n != nil && n.Kind == kind && kind != Symlink {
		return n
	}
	s.ensureInode(path.Dir(name), Dir)
	s.remove(name)
	s.sim.must(s.Create(name, FileInfo{Kind: kind, Perm: 0o644}, "", strings.NewReader("")))
	s.recordUserAction("makes", name)
	return s.find(name)
}

func (s *site) write(name, data string) { s.writeTo(s.ensureInode(name, File), name, data) }

func (s *site) writeTo(n *memInode, name, data string) {
	delete(s.sim.mustSurvive, n.data)
	s.setData(n, data)
	n.durable = n.inodeContents
	s.sim.mustSurvive[data] = true
	s.sim.everWritten[data] = true
	s.recordUserAction("writes "+data, name)
}

func (s *site) remove(name string) {
	if entry, _ := s.lookupEntry(name); entry.inode != nil {
		entry.inode.walk(name, func(_ string, n *memInode) {
			delete(s.sim.mustSurvive, n.data)
			s.freeInos = append(s.freeInos, n.Ino)
			n.writers = 0
		})
		entry.set(nil)
		s.recordUserAction("removes", name)
	}
}

func (s *site) move(from, to string) {
	if s.Rename(from, to, NoReplace) == nil {
		s.recordUserAction("renames", from, to)
	}
}

func (s *site) setAttrs(name string, perm uint16, mtime int64) {
	s.SetAttrs(name, perm, mtime)
	s.sync(name)
	s.recordUserAction("sets attributes of", name)
}

// hookedTree is a site as a laptop's pair sees it.
type hookedTree struct {
	*site
	caller *laptop
	side   pairSide
}

func (c *treeCall) isMutation() bool {
	return !slices.Contains([]string{"open", "stat", "list", "read", "writers", "source", "sync"}, c.op)
}

func (t hookedTree) intercept(op, name, to string, perform func() error) error {
	c := &treeCall{caller: t.caller, side: t.side, op: op, path: name, to: to}
	if t.sim.hook != nil && t.caller.failure[t.side] == nil {
		t.sim.hook(c)
	}
	if err := t.caller.failure[t.side]; err != nil {
		return err
	}

	if c.err != nil && !c.takesEffect {
		return c.err
	}

	err := perform()
	if c.isMutation() && op != "write" && !strings.HasPrefix(name, StateDir+"/") {
		t.sim.record("   ", t.caller.name, op, name, to, t.side, err)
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

func (t hookedTree) interceptEach(op string, paths []string, perform func(string) error) []error {
	return callForEachPath(paths, func(p string) error {
		return t.intercept(op, p, "", func() error { return perform(p) })
	})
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

func (t hookedTree) Create(p string, info FileInfo, replaces string, content io.Reader) error {
	return t.intercept("create", p, "", func() error {
		err := t.memDisk.Create(p, info, replaces, content)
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

func (t hookedTree) Rename(from, to string, mode RenameMode) error {
	return t.intercept("rename", from, to, func() error {
		if mode == Exchange {
			t.checkDraft(from)
		}
		return t.memDisk.Rename(from, to, mode)
	})
}

// disruption is a fault or a concurrent change that is injected right before a call.
type disruption struct {
	name  string
	apply func(*simulation, *treeCall)
}

func (d disruption) inject(sim *simulation, c *treeCall) {
	sim.record("!", d.name, "before", c.caller.name, c.op, c.path, c.side)
	d.apply(sim, c)
}

func (sim *simulation) cutDrivePower() {
	sim.drive.cutPower(sim.rng)
	sim.drive.notify(".") // events were missed
}

var injectedFaults = []disruption{
	{"a crash", func(_ *simulation, c *treeCall) { c.caller.failure = [2]error{errMachineOff, errMachineOff} }},
	{"a power cut of the laptop", func(sim *simulation, c *treeCall) {
		c.caller.failure = [2]error{errMachineOff, errMachineOff}
		c.caller.cutPower(sim.rng)
	}},
	{"a power cut of the drive", func(sim *simulation, c *treeCall) {
		c.caller.failure[drive] = errMachineOff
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
	for i, d := range disruptions {
		for n, injected := i%stride, true; injected; n += stride {
			sim := newSimulation(t, seed)
			calls := 0
			prepare(sim)
			sim.rng = rand.New(rand.NewPCG(seed, uint64(n)))

			sim.hook = func(c *treeCall) {
				calls++
				if calls > n {
					sim.hook = nil
					d.inject(sim, c)
				}
			}

			sim.a.runRound()
			injected = sim.hook == nil
			sim.hook = nil
			check(sim)
		}
	}
}
