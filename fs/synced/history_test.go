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

// history is a world in which people do random things.
type history struct {
	*world
	lone   *place            // the only place at which people work, or nil
	last   map[string]string // its files after their last action
	open   []func()          // each writes to an open file, and closes it
	backup *inode            // of the drive
	large  bool              // files have chunks, and get small edits
}

func newHistory(w *world) *history {
	h := &history{world: w, large: w.rng.IntN(3) == 0}
	if w.rng.IntN(3) == 0 {
		h.lone = pick(w, w.places())
	}
	for range 4 {
		h.someplace().write(h.somePath(), h.nextBytes(nil))
	}
	h.work(h.someplace(), h.somePath())
	return h
}

func pick[T any](w *world, from []T) T { return from[w.rng.IntN(len(from))] }

func (h *history) someplace() *place { return cmp.Or(h.lone, pick(h.world, h.places())) }

func (h *history) somePath() string {
	dir := pick(h.world, []string{"", "", "d/", "d/", "e/", "d/e/"})
	return dir + pick(h.world, []string{"x", "y.txt", "x", "d", "e"})
}

// newBytes are unique, and often as long as others.
func (w *world) newBytes() string {
	w.saves++
	return fmt.Sprintf("%0*d", 3+w.rng.IntN(2), w.saves)
}

// nextBytes returns the bytes for a save of a file, which may be nil.
func (h *history) nextBytes(old *inode) string {
	switch {
	case !h.large:
		return h.newBytes()
	case old == nil || old.Size < tinyChunks.cloneMin:
		return h.largeBytes()
	}
	return h.edited(old.data)
}

// usedPath prefers paths that exist.
func (h *history) usedPath(p *place) string {
	name := pick(h.world, append(sortedKeys(p.files()), h.somePath()))
	if h.rng.IntN(4) == 0 {
		return path.Dir(name)
	}
	return name
}

// work does one thing to a path.
func (h *history) work(p *place, name string) {
	if name == "." || strings.Contains(name, StateDir) {
		name = h.somePath()
	}

	h.checkLone()
	switch n, action := p.find(name), h.rng.IntN(14); {
	case action == 0:
		p.make(h.somePath(), Dir)
	case action == 1:
		p.writeTo(p.make(name, Symlink), name, h.newBytes())
	case action == 2:
		p.write(h.somePath(), h.newBytes())
	case action <= 4:
		p.remove(name)
	case action <= 7:
		p.move(name, h.somePath())
	case n == nil || n.Kind != File || action <= 9:
		p.write(name, h.nextBytes(n))
	case action == 10: // as an editor saves
		p.write("new", h.nextBytes(n))
		p.remove(name)
		p.move("new", name)
	case action == 11:
		p.setAttrs(name, n.Perm^pick(h.world, []uint16{0, 0o111}), p.disk.now())
	default:
		h.tell("user of", p.name, "opens", name)
		n.writers++
		p.journal = nil
		h.open = append(h.open, func() { h.writeAndClose(p, n) })
	}

	h.maybeChmod(p, name)
	h.noteLone()
}

func (h *history) writeAndClose(p *place, file *inode) {
	if file.writers == 0 { // a person has removed it, or the program has died
		return
	}
	name := ""
	p.root.walk(".", func(at string, n *inode) {
		if n == file {
			name = at
		}
	})

	h.checkLone()
	file.writers--
	p.writeTo(file, name, h.nextBytes(file))
	h.noteLone()
}

func (h *history) noteLone() {
	if h.lone != nil {
		h.last = h.lone.files()
	}
}

func (h *history) checkLone() {
	h.require(h.last == nil || maps.Equal(h.lone.files(), h.last), "the lone writer had %q", h.last)
}

// rival works on the path of a call, or nearby.
func (h *history) rival(_ *world, c *call) {
	name := c.path
	if of, tags := parseStaged(name); tags != nil {
		name = of
	} else if strings.Contains(name, StateDir) && c.to != "" {
		name = c.to
	}
	here := [...]*place{c.by.place, h.drive}[c.side]
	h.work(cmp.Or(h.lone, pick(h.world, []*place{here, here, h.someplace()})), name)
}

// otherRound lets the other laptop run a whole round between two calls.
func otherRound(w *world, c *call) {
	hook := w.hook
	w.hook = nil
	for _, l := range w.laptops() {
		if l != c.by {
			l.round()
		}
	}
	w.hook = hook
}

func (h *history) play(events int, accidents []accident) {
	for range events {
		h.now = h.now.Add(time.Duration(h.rng.IntN(3)) * time.Second)
		switch event := h.rng.IntN(30); {
		case event < 14:
			p := h.someplace()
			h.work(p, h.usedPath(p))
		case event < 17 && len(h.open) > 0:
			h.open[0]()
			h.open = h.open[1:]
		case event == 17 && h.lone == nil && accidents != nil:
			h.backUpOrRestore()
		case event == 18 && accidents != nil:
			h.tell("all lose power")
			h.cutDrive()
			for _, l := range h.laptops() {
				l.cutPower(h.rng)
				l.start()
			}
		default:
			h.roundWith(pick(h.world, h.laptops()), accidents)
		}
	}
}

func (h *history) roundWith(l *laptop, accidents []accident) {
	rarity := pick(h.world, []int{30, 100, 1000})
	h.hook = func(c *call) {
		if accidents != nil && (h.rng.IntN(rarity) == 0 || (c.op == "rename" && h.rng.IntN(rarity/10) == 0)) {
			pick(h.world, accidents).strike(h.world, c)
		}
	}
	l.round()
	h.hook = nil
	h.answerPause(l)
}

func (h *history) answerPause(l *laptop) {
	if cause := l.pair.Report().Cause; cause == TooManyRemovals {
		h.must(l.pair.AllowRemovals())
	} else if cause != "" {
		h.require(cause == WentBack && h.backup != nil, "%s pauses without a reason", l.name)
		l.keep()
	}
}

// backUpOrRestore lets the drive go back in time. Only the bytes that no laptop has may get lost.
func (h *history) backUpOrRestore() {
	if h.backup == nil {
		h.tell("backup")
		h.backup = h.drive.root.clone()
		return
	}

	h.tell("restore")
	h.cutDrive()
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

func (h *history) end() {
	for _, finish := range h.open {
		finish()
	}
	for _, l := range h.laptops() {
		h.roundWith(l, nil)
	}

	files := h.converge()
	h.checkLone()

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

func TestHistories(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(30, 2000, 100_000)) {
		h := newHistory(newWorld(t, seed))
		h.play(40, nil)
		h.end()
	}
}

func TestHistoriesWithAccidents(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(60, 4000, 100_000)) {
		h := newHistory(newWorld(t, seed))
		rival := accident{"a rival", h.rival}
		h.play(40, append([]accident{rival, rival, rival, {"another round", otherRound}}, faults...))
		h.end()
	}
}

func TestHistoriesWithAnAccidentAtEveryCall(t *testing.T) {
	t.Parallel()
	var h *history
	accidents := append([]accident{
		{"a rival", func(w *world, c *call) { h.rival(w, c) }}, {"another round", otherRound}}, faults...)
	for seed := range testenv.Seeds(t, testenv.ByTier(1, 5, 200)) {
		atCalls(t, seed, longStride, accidents, func(w *world) {
			h = newHistory(w)
			w.settle()
			for range 6 {
				p := h.someplace()
				h.work(p, h.usedPath(p))
			}
		}, func(*world) {
			h.play(3, nil)
			h.end()
		})
	}
}
