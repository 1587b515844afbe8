package synced

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

// randomHistory is a simulation in which users change files at random.
type randomHistory struct {
	*simulation
	loneWriter      *site             // the only site at which people work, or nil
	loneWriterFiles map[string]string // its files after their last action
	pendingCloses   []func()          // each writes to an open file, and closes it
	backup          *memInode         // of the drive
	large           bool              // files have chunks, and get small edits
}

func newRandomHistory(sim *simulation) *randomHistory {
	h := &randomHistory{simulation: sim, large: sim.rng.IntN(3) == 0}
	if sim.rng.IntN(3) == 0 {
		h.loneWriter = pick(sim, sim.sites())
	}
	for range 4 {
		h.randomSite().write(h.randomPath(), h.nextBytes(nil))
	}
	h.doRandomAction(h.randomSite(), h.randomPath())
	return h
}

func pick[T any](sim *simulation, from []T) T { return from[sim.rng.IntN(len(from))] }

func (h *randomHistory) randomSite() *site {
	return cmp.Or(h.loneWriter, pick(h.simulation, h.sites()))
}

func (h *randomHistory) randomPath() string {
	dir := pick(h.simulation, []string{"", "", "d/", "d/", "e/", "d/e/"})
	return dir + pick(h.simulation, []string{"x", "y.txt", "x", "d", "e"})
}

// newBytes are unique, and often as long as others.
func (sim *simulation) newBytes() string {
	sim.saves++
	return fmt.Sprintf("%0*d", 3+sim.rng.IntN(2), sim.saves)
}

// nextBytes returns the bytes for a save of a file, which may be nil.
func (h *randomHistory) nextBytes(old *memInode) string {
	switch {
	case !h.large:
		return h.newBytes()
	case old == nil || old.Size < tinyChunks.cloneMin:
		return h.largeBytes()
	}
	return h.editedBytes(old.data)
}

// usedPath prefers paths that exist.
func (h *randomHistory) usedPath(p *site) string {
	name := pick(h.simulation, append(sortedKeys(p.files()), h.randomPath()))
	if h.rng.IntN(4) == 0 {
		return path.Dir(name)
	}
	return name
}

// doRandomAction does one thing to a path.
func (h *randomHistory) doRandomAction(p *site, name string) {
	if name == "." || strings.Contains(name, StateDir) {
		name = h.randomPath()
	}

	h.checkLoneWriter()
	switch n, action := p.find(name), h.rng.IntN(14); {
	case action == 0:
		p.ensureInode(h.randomPath(), Dir)
	case action == 1:
		p.writeTo(p.ensureInode(name, Symlink), name, h.newBytes())
	case action == 2:
		p.write(h.randomPath(), h.newBytes())
	case action <= 4:
		p.remove(name)
	case action <= 7:
		p.move(name, h.randomPath())
	case n == nil || n.Kind != File || action <= 9:
		p.write(name, h.nextBytes(n))
	case action == 10: // as an editor saves
		p.write("new", h.nextBytes(n))
		p.remove(name)
		p.move("new", name)
	case action == 11:
		p.setAttrs(name, n.Perm^pick(h.simulation, []uint16{0, 0o111}), p.memDisk.now())
	default:
		h.record("user of", p.name, "opens", name)
		n.writers++
		p.journal = nil
		h.pendingCloses = append(h.pendingCloses, func() { h.writeAndClose(p, n) })
	}

	h.maybeChmod(p, name)
	h.recordLoneWriter()
}

func (h *randomHistory) writeAndClose(p *site, file *memInode) {
	if file.writers == 0 { // a person has removed it, or the program has died
		return
	}

	name := ""
	p.root.walk(".", func(at string, n *memInode) {
		if n == file {
			name = at
		}
	})

	h.checkLoneWriter()
	file.writers--
	p.writeTo(file, name, h.nextBytes(file))
	h.recordLoneWriter()
}

func (h *randomHistory) recordLoneWriter() {
	if h.loneWriter != nil {
		h.loneWriterFiles = h.loneWriter.files()
	}
}

func (h *randomHistory) checkLoneWriter() {
	h.require(h.loneWriterFiles == nil || maps.Equal(h.loneWriter.files(), h.loneWriterFiles),
		"the lone writer had %q", h.loneWriterFiles)
}

// raceWithCall works on the path of a call, or nearby.
func (h *randomHistory) raceWithCall(_ *simulation, c *treeCall) {
	name := c.path
	if of, tags := parseStaged(name); tags != nil {
		name = of
	} else if strings.Contains(name, StateDir) && c.to != "" {
		name = c.to
	}
	here := [...]*site{c.by.site, h.drive}[c.side]
	h.doRandomAction(cmp.Or(h.loneWriter, pick(h.simulation, []*site{here, here, h.randomSite()})), name)
}

// runOtherLaptop lets the other laptop run a whole round between two calls.
func runOtherLaptop(sim *simulation, c *treeCall) {
	hook := sim.hook
	sim.hook = nil
	for _, l := range sim.laptops() {
		if l != c.by {
			l.runRound()
		}
	}
	sim.hook = hook
}

func (h *randomHistory) runEvents(events int, disruptions []disruption) {
	for range events {
		h.now = h.now.Add(time.Duration(h.rng.IntN(3)) * time.Second)
		switch event := h.rng.IntN(30); {
		case event < 14:
			p := h.randomSite()
			h.doRandomAction(p, h.usedPath(p))
		case event < 17 && len(h.pendingCloses) > 0:
			h.pendingCloses[0]()
			h.pendingCloses = h.pendingCloses[1:]
		case event == 17 && h.loneWriter == nil && disruptions != nil:
			h.backUpOrRestore()
		case event == 18 && disruptions != nil:
			h.record("all lose power")
			h.cutDrivePower()
			for _, l := range h.laptops() {
				l.cutPower(h.rng)
				l.start()
			}
		default:
			h.runDisruptedRound(pick(h.simulation, h.laptops()), disruptions)
		}
	}
}

func (h *randomHistory) runDisruptedRound(l *laptop, disruptions []disruption) {
	rarity := pick(h.simulation, []int{30, 100, 1000})
	h.hook = func(c *treeCall) {
		if disruptions != nil && (h.rng.IntN(rarity) == 0 || (c.op == "rename" && h.rng.IntN(rarity/10) == 0)) {
			pick(h.simulation, disruptions).inject(h.simulation, c)
		}
	}
	l.runRound()
	h.hook = nil
	h.answerPause(l)
}

func (h *randomHistory) answerPause(l *laptop) {
	if cause := l.pair.Report().Cause; cause == TooManyRemovals {
		h.must(l.pair.AllowRemovals())
	} else if cause != "" {
		h.require(cause == WentBack && h.backup != nil, "%s pauses without a reason", l.name)
		l.chooseKeep()
	}
}

// backUpOrRestore lets the drive go back in time. Only the bytes that no laptop has may get lost.
func (h *randomHistory) backUpOrRestore() {
	if h.backup == nil {
		h.record("backup")
		h.backup = h.drive.root.clone()
		return
	}

	h.record("restore")
	h.cutDrivePower()
	h.drive.restore(h.backup)

	left := map[string]bool{}
	for _, l := range h.laptops() {
		l.journal = nil
		for name, data := range l.files() {
			left[data] = left[data] || !strings.Contains(name, StateDir)
		}
	}
	maps.DeleteFunc(h.saved, func(data string, _ bool) bool { return !left[data] })
}

func (h *randomHistory) finishAndVerify() {
	for _, finish := range h.pendingCloses {
		finish()
	}
	for _, l := range h.laptops() {
		h.runDisruptedRound(l, nil)
	}

	files := h.converge()
	h.checkLoneWriter()

	for name := range files {
		h.require(!strings.Contains(name, StateDir), "%s is left", name)
		for _, l := range h.laptops() {
			here := l.find(name)
			there := h.drive.find(name)
			h.require(here.Kind == there.Kind && (here.Kind != File || (here.executable() == there.executable() &&
				here.Mtime == there.Mtime)), "%s differs on %s: %+v, %+v", name, l.name, here.FileInfo, there.FileInfo)
		}
	}
}

func TestRandomHistoriesConverge(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(30, 2000, 100_000)) {
		h := newRandomHistory(newSimulation(t, seed))
		h.runEvents(40, nil)
		h.finishAndVerify()
	}
}

func TestRandomHistoriesConvergeDespiteFaults(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(60, 4000, 100_000)) {
		h := newRandomHistory(newSimulation(t, seed))
		rival := disruption{"a rival", h.raceWithCall}
		h.runEvents(40, append([]disruption{rival, rival, rival, {"another round", runOtherLaptop}}, injectedFaults...))
		h.finishAndVerify()
	}
}

func TestRandomHistoriesConvergeWithFaultAtEveryCall(t *testing.T) {
	t.Parallel()
	var h *randomHistory
	disruptions := append([]disruption{
		{"a rival", func(sim *simulation, c *treeCall) { h.raceWithCall(sim, c) }},
		{"another round", runOtherLaptop},
	}, injectedFaults...)
	for seed := range testenv.Seeds(t, testenv.ByTier(1, 5, 200)) {
		injectAtCalls(t, seed, longStride, disruptions, func(sim *simulation) {
			h = newRandomHistory(sim)
			sim.settle()
			for range 6 {
				p := h.randomSite()
				h.doRandomAction(p, h.usedPath(p))
			}
		}, func(*simulation) {
			h.runEvents(3, nil)
			h.finishAndVerify()
		})
	}
}
