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
	largeFiles      bool              // files have chunks, and get small edits
}

func newRandomHistory(sim *simulation) *randomHistory {
	h := &randomHistory{simulation: sim, largeFiles: sim.rng.IntN(3) == 0}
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

// newBytes returns unique contents, which often have the same length as earlier ones.
func (sim *simulation) newBytes() string {
	sim.saves++
	return fmt.Sprintf("%0*d", 3+sim.rng.IntN(2), sim.saves)
}

// nextBytes returns the bytes for a save of a file, which may be nil.
func (h *randomHistory) nextBytes(old *memInode) string {
	switch {
	case !h.largeFiles:
		return h.newBytes()
	case old == nil || old.Size < tinyChunks.cloneMin:
		return h.largeBytes()
	}
	return h.editedBytes(old.data)
}

// usedPath returns a random path, and prefers those that exist.
func (h *randomHistory) usedPath(s *site) string {
	name := pick(h.simulation, append(sortedKeys(s.files()), h.randomPath()))
	if h.rng.IntN(4) == 0 {
		return path.Dir(name)
	}
	return name
}

// doRandomAction applies one random user action to a path.
func (h *randomHistory) doRandomAction(s *site, name string) {
	if name == "." || strings.Contains(name, StateDir) {
		name = h.randomPath()
	}

	h.checkLoneWriter()
	switch n, action := s.find(name), h.rng.IntN(14); {
	case action == 0:
		s.ensureInode(h.randomPath(), Dir)
	case action == 1:
		s.writeTo(s.ensureInode(name, Symlink), name, h.newBytes())
	case action == 2:
		s.write(h.randomPath(), h.newBytes())
	case action <= 4:
		s.remove(name)
	case action <= 7:
		s.move(name, h.randomPath())
	case n == nil || n.Kind != File || action <= 9:
		s.write(name, h.nextBytes(n))
	case action == 10: // as an editor saves
		s.write("new", h.nextBytes(n))
		s.remove(name)
		s.move("new", name)
	case action == 11:
		s.setAttrs(name, n.Perm^pick(h.simulation, []uint16{0, 0o111}), s.memDisk.now())
	default:
		h.record("user of", s.name, "opens", name)
		n.writers++
		s.journal = nil
		h.pendingCloses = append(h.pendingCloses, func() { h.writeAndClose(s, n) })
	}

	h.maybeChmod(s, name)
	h.recordLoneWriter()
}

func (h *randomHistory) writeAndClose(s *site, file *memInode) {
	if file.writers == 0 { // a person has removed it, or the program has died
		return
	}

	name := ""
	s.root.walk(".", func(walked string, n *memInode) {
		if n == file {
			name = walked
		}
	})

	h.checkLoneWriter()
	file.writers--
	s.writeTo(file, name, h.nextBytes(file))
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

// raceWithCall applies a random user action to the path of a call, or to a nearby one.
func (h *randomHistory) raceWithCall(_ *simulation, c *treeCall) {
	name := c.path
	if stagedFor, tags := parseStaged(name); tags != nil {
		name = stagedFor
	} else if strings.Contains(name, StateDir) && c.to != "" {
		name = c.to
	}
	callSite := [...]*site{c.caller.site, h.drive}[c.side]
	h.doRandomAction(cmp.Or(h.loneWriter, pick(h.simulation, []*site{callSite, callSite, h.randomSite()})), name)
}

// runOtherLaptop lets the other laptop run a whole round between two calls.
func runOtherLaptop(sim *simulation, c *treeCall) {
	hook := sim.hook
	sim.hook = nil
	for _, l := range sim.laptops() {
		if l != c.caller {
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
			s := h.randomSite()
			h.doRandomAction(s, h.usedPath(s))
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
				l.restart()
			}
		default:
			h.runDisruptedRound(pick(h.simulation, h.laptops()), disruptions)
		}
	}
}

func (h *randomHistory) runDisruptedRound(l *laptop, disruptions []disruption) {
	callsPerFault := pick(h.simulation, []int{30, 100, 1000})
	h.hook = func(c *treeCall) {
		if disruptions != nil &&
			(h.rng.IntN(callsPerFault) == 0 || (c.op == "rename" && h.rng.IntN(callsPerFault/10) == 0)) {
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

	onLaptops := map[string]bool{}
	for _, l := range h.laptops() {
		l.journal = nil
		for name, data := range l.files() {
			onLaptops[data] = onLaptops[data] || !strings.Contains(name, StateDir)
		}
	}
	maps.DeleteFunc(h.mustSurvive, func(data string, _ bool) bool { return !onLaptops[data] })
}

func (h *randomHistory) finishAndVerify() {
	for _, closeFile := range h.pendingCloses {
		closeFile()
	}
	for _, l := range h.laptops() {
		h.runDisruptedRound(l, nil)
	}

	files := h.converge()
	h.checkLoneWriter()

	for name := range files {
		h.require(!strings.Contains(name, StateDir), "%s is left", name)
		for _, l := range h.laptops() {
			onLaptop := l.find(name)
			onDrive := h.drive.find(name)
			h.require(onLaptop.Kind == onDrive.Kind &&
				(onLaptop.Kind != File || (onLaptop.executable() == onDrive.executable() &&
					onLaptop.Mtime == onDrive.Mtime)),
				"%s differs on %s: %+v, %+v", name, l.name, onLaptop.FileInfo, onDrive.FileInfo)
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
		racingUser := disruption{"a rival", h.raceWithCall}
		h.runEvents(40, append([]disruption{racingUser, racingUser, racingUser, {"another round", runOtherLaptop}},
			injectedFaults...))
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
			sim.syncUntilIdle()
			for range 6 {
				s := h.randomSite()
				h.doRandomAction(s, h.usedPath(s))
			}
		}, func(*simulation) {
			h.runEvents(3, nil)
			h.finishAndVerify()
		})
	}
}
