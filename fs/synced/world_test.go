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

// world is a drive and two laptops, on a clock of their own. Everything runs in one goroutine, so a seed repeats.
type world struct {
	t       testing.TB
	rng     *rand.Rand
	now     time.Time
	drive   *place
	a, b    *laptop
	hook    func(*call) // runs before each call of a laptop
	onSleep func()
	story   [][]any         // for a failure
	saved   map[string]bool // bytes that somebody has saved, and nobody has overwritten or removed
	saves   int
	cloneState
}

// place is a disk with the people who work on it. They sync all that they do.
type place struct {
	*disk
	w        *world
	name     string
	watchers []*laptop
}

type laptop struct {
	*place
	pair    *FolderPair
	ignore  []string
	failure [2]error // of every call to a side
}

// call is a call of a Tree that a hook may let fail.
type call struct {
	by       *laptop
	side     pairSide
	op, path string
	to       string
	err      error
	happens  bool // in spite of err
}

var errOff = errors.New("the machine is off")

func newWorld(t testing.TB, seed uint64, ignore ...string) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(2e9, 0), saved: map[string]bool{}}
	w.everWritten = map[string]bool{}
	w.tell("seed", seed)

	w.drive = &place{disk: newDisk(2e6), w: w, name: "drive"}
	w.a = &laptop{place: &place{disk: newDisk(1e6), w: w, name: "a"}, ignore: ignore}
	w.b = &laptop{place: &place{disk: newDisk(3e6), w: w, name: "b"}, ignore: ignore}

	for _, l := range w.laptops() {
		l.start()
		l.watchers, w.drive.watchers = []*laptop{l}, append(w.drive.watchers, l)
		l.unite()
	}
	return w
}

func (w *world) laptops() []*laptop { return []*laptop{w.a, w.b} }
func (w *world) places() []*place   { return []*place{w.a.place, w.drive, w.b.place} }
func (w *world) tell(words ...any)  { w.story = append(w.story, words) }

func (w *world) require(ok bool, format string, args ...any) {
	if ok {
		return
	}
	w.t.Helper()

	var story strings.Builder
	for _, words := range w.story[max(1, len(w.story)-200):] {
		fmt.Fprintln(&story, words...)
	}
	for _, p := range w.places() {
		fmt.Fprintf(&story, "%s: %q\n", p.name, p.files())
	}

	w.t.Fatalf("%v: %s\n%s%+v\n%+v", w.story[0], fmt.Sprintf(format, args...), &story,
		w.a.pair.Report(), w.b.pair.Report())
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Helper()
		w.require(false, "%v", err)
	}
}

func (l *laptop) start() {
	w := l.w
	open := func(s pairSide, p *place) TreeOpener {
		return func(context.Context) (Tree, error) {
			t := watched{p, l, s}
			return t, t.do("open", ".", "", func() error { return nil })
		}
	}

	w.now = w.now.Add(time.Second)
	l.failure = [2]error{}
	var err error
	l.pair, err = New(Options{ID: strings.Repeat(l.name, 8), Local: open(local, l.place), Drive: open(drive, w.drive),
		Ignore: l.ignore, Workers: 1, Now: func() time.Time { return w.now },
		Sleep: func(_ context.Context, d time.Duration) bool {
			w.now = w.now.Add(max(d, 0))
			if w.onSleep != nil {
				w.onSleep()
			}
			return true
		}})
	if err != nil {
		w.t.Fatal(err)
	}
	l.pair.chunking = tinyChunks
	if l == w.b { // so every history covers both kinds of scan
		l.pair.outlineThreshold = 0
	}
}

func (l *laptop) unite() { l.w.must(l.pair.Unite(context.Background())) }

func (l *laptop) keep() {
	l.w.tell(l.name, "keeps")
	l.w.must(l.pair.Keep(context.Background()))
}

func (l *laptop) setIgnore(list ...string) {
	l.w.tell(l.name, "ignores", list)
	l.w.must(l.pair.DropPatterns(context.Background(), list))
	l.ignore = list
	l.start()
}

// round runs a round, and repairs what a fault has broken.
func (l *laptop) round() error {
	l.w.tell("round of", l.name)
	err := l.pair.Round(context.Background())
	if l.failure[local] == errOff {
		l.start()
	}
	l.failure = [2]error{}
	return err
}

// settle runs rounds until both laptops are idle, or only stuck files can be left.
func (w *world) settle() {
	for range 8 {
		w.now = w.now.Add(failureDelayMax)
		w.a.round()
		w.b.round()
		if w.a.pair.Report().State == Equal && w.b.pair.Report().State == Equal {
			return
		}
	}
}

// converge settles, and checks what must hold in the end. It returns the files.
func (w *world) converge() map[string]string {
	w.t.Helper()
	w.hook, w.onSleep = nil, nil
	w.settle()

	files := w.drive.files()
	for _, l := range w.laptops() {
		w.require(l.pair.Report().State == Equal && maps.Equal(l.files(), files), "%s is not equal", l.name)
	}
	named := slices.Collect(maps.Values(files))
	for data := range w.saved {
		w.require(slices.Contains(named, data), "%q is lost", data)
	}

	w.hook = func(c *call) {
		w.require(!c.changes() || c.path == c.by.pair.markerName() || strings.HasPrefix(c.path, basePath) ||
			(c.op == "unlink" && path.Dir(c.path) == chunksDir),
			"a further round of %s calls %s %s", c.by.name, c.op, c.path)
	}
	for _, l := range w.laptops() {
		l.start()
		w.must(l.round())
	}
	w.hook = nil
	return files
}

// expect converges, and compares the files with pairs of paths and bytes.
func (w *world) expect(pairs ...string) {
	w.t.Helper()
	w.converge()
	w.drive.has(pairs...)
}

// has compares all files with pairs of paths and bytes. Only empty directories are listed, as "/".
func (p *place) has(pairs ...string) {
	p.w.t.Helper()
	want := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		want[pair[0]] = pair[1]
	}
	p.w.require(maps.Equal(p.files(), want), "%s should have %q", p.name, want)
}

// files includes drafts and staged files.
func (p *place) files() map[string]string {
	files := map[string]string{}
	for top, n := range p.root.kids {
		if top == StateDir || (strings.HasPrefix(top, StateDir) && len(top) == len(p.w.a.pair.markerName())) {
			continue
		}
		n.walk(top, func(name string, n *inode) {
			if n.Kind != Dir {
				files[name] = n.data
			} else if len(n.kids) == 0 {
				files[name] = "/"
			}
		})
	}
	return files
}

func (p *place) notify(paths ...string) {
	for _, l := range p.watchers {
		for _, name := range paths {
			if name != "" {
				l.pair.Hint(name)
			}
		}
	}
}

func (p *place) did(what string, paths ...string) {
	p.w.tell("user of", p.name, what, paths)
	p.journal = nil
	p.notify(paths...)
}

// make returns the inode of a path. It removes whatever is in its way.
func (p *place) make(name string, kind FileKind) *inode {
	if n := p.find(name); n != nil && n.Kind == kind && kind != Symlink {
		return n
	}
	p.make(path.Dir(name), Dir)
	p.remove(name)
	p.w.must(p.Create(name, FileInfo{Kind: kind, Perm: 0o644}, "", strings.NewReader("")))
	p.did("makes", name)
	return p.find(name)
}

func (p *place) write(name, data string) { p.writeTo(p.make(name, File), name, data) }

func (p *place) writeTo(n *inode, name, data string) {
	delete(p.w.saved, n.data)
	p.fill(n, data)
	n.durable = n.contents
	p.w.saved[data] = true
	p.w.everWritten[data] = true
	p.did("writes "+data, name)
}

func (p *place) remove(name string) {
	if l, _ := p.link(name); l.to != nil {
		l.to.walk(name, func(_ string, n *inode) {
			delete(p.w.saved, n.data)
			p.free = append(p.free, n.Ino)
			n.writers = 0
		})
		l.set(nil)
		p.did("removes", name)
	}
}

func (p *place) move(from, to string) {
	if p.Rename(from, to, NoReplace) == nil {
		p.did("renames", from, to)
	}
}

func (p *place) setAttrs(name string, perm uint16, mtime int64) {
	p.SetAttrs(name, perm, mtime)
	p.sync(name)
	p.did("sets attributes of", name)
}

// watched is a place as a laptop's pair sees it.
type watched struct {
	*place
	by   *laptop
	side pairSide
}

func (c *call) changes() bool {
	return !slices.Contains([]string{"open", "stat", "list", "read", "writers", "source", "sync"}, c.op)
}

func (t watched) do(op, name, to string, act func() error) error {
	c := &call{by: t.by, side: t.side, op: op, path: name, to: to}
	if t.w.hook != nil && t.by.failure[t.side] == nil {
		t.w.hook(c)
	}
	if err := t.by.failure[t.side]; err != nil {
		return err
	}

	if c.err != nil && !c.happens {
		return c.err
	}

	err := act()
	if c.changes() && op != "write" && !strings.HasPrefix(name, StateDir+"/") {
		t.w.tell("   ", t.by.name, op, name, to, t.side, err)
		t.notify(name, to)
	}
	if c.err != nil {
		return c.err
	}
	return err
}

func (t watched) Stat(p string) (info FileInfo, err error) {
	err = t.do("stat", p, "", func() error { info, err = t.disk.Stat(p); return err })
	return info, err
}

func (t watched) List(p string) (list map[string]FileInfo, err error) {
	err = t.do("list", p, "", func() error { list, err = t.disk.List(p); return err })
	return list, err
}

func (t watched) Read(p string, use func(io.Reader) error) error {
	return t.do("read", p, "", func() error { return t.disk.Read(p, use) })
}

func (t watched) each(op string, paths []string, act func(string) error) []error {
	return forEach(paths, func(p string) error { return t.do(op, p, "", func() error { return act(p) }) })
}

func (t watched) Writers(paths []string) []error { return t.each("writers", paths, t.writer) }
func (t watched) Sync(paths []string) []error    { return t.each("sync", paths, t.sync) }
func (t watched) Unlink(p string) error          { return t.each("unlink", []string{p}, t.disk.Unlink)[0] }
func (t watched) Rmdir(p string) error           { return t.each("rmdir", []string{p}, t.disk.Rmdir)[0] }

func (t watched) Create(p string, as FileInfo, replaces string, content io.Reader) error {
	return t.do("create", p, "", func() error {
		err := t.disk.Create(p, as, replaces, content)
		if err == nil && t.side == drive {
			t.w.sentBytes += len(t.find(p).data)
		}
		return err
	})
}

func (t watched) WriteAt(p string, data []byte, off int64) error {
	return t.do("write", p, "", func() error { return t.disk.WriteAt(p, data, off) })
}

func (t watched) SetAttrs(p string, perm uint16, mtime int64) error {
	return t.do("setattrs", p, "", func() error { return t.disk.SetAttrs(p, perm, mtime) })
}

func (t watched) Rename(from, to string, how RenameMode) error {
	return t.do("rename", from, to, func() error {
		if how == Exchange {
			t.checkDraft(from)
		}
		return t.disk.Rename(from, to, how)
	})
}

// accident is something that happens right before a call.
type accident struct {
	name string
	act  func(*world, *call)
}

func (a accident) strike(w *world, c *call) {
	w.tell("!", a.name, "before", c.by.name, c.op, c.path, c.side)
	a.act(w, c)
}

func (w *world) cutDrive() {
	w.drive.cutPower(w.rng)
	w.drive.notify(".") // events were missed
}

var faults = []accident{
	{"a crash", func(_ *world, c *call) { c.by.failure = [2]error{errOff, errOff} }},
	{"a power cut of the laptop", func(w *world, c *call) {
		c.by.failure = [2]error{errOff, errOff}
		c.by.cutPower(w.rng)
	}},
	{"a power cut of the drive", func(w *world, c *call) {
		c.by.failure[drive] = errOff
		w.cutDrive()
	}},
	{"an error", func(_ *world, c *call) { c.err = syscall.EIO }},
	{"a lost answer", func(_ *world, c *call) {
		c.err = syscall.EIO
		c.happens = true
	}},
}

// atEveryCall repeats a round of laptop a once for each of its calls and each accident.
func atEveryCall(t *testing.T, seed uint64, accidents []accident, prepare, check func(*world)) {
	atCalls(t, seed, 1, accidents, prepare, check)
}

// longStride is the stride for rounds with many calls.
var longStride = testenv.ByTier(5, 1, 1)

// atCalls is atEveryCall for one call in stride. The accidents begin at different calls.
func atCalls(t *testing.T, seed uint64, stride int, accidents []accident, prepare, check func(*world)) {
	for i, a := range accidents {
		for n, struck := i%stride, true; struck; n += stride {
			w := newWorld(t, seed)
			calls := 0
			prepare(w)
			w.rng = rand.New(rand.NewPCG(seed, uint64(n)))

			w.hook = func(c *call) {
				calls++
				if calls > n {
					w.hook = nil
					a.strike(w, c)
				}
			}

			w.a.round()
			struck = w.hook == nil
			w.hook = nil
			check(w)
		}
	}
}
