package synced

import (
	"maps"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// maybeChmod accompanies the other work of a history.
func (h *randomHistory) maybeChmod(p *site, name string) {
	if n := p.find(name); n != nil && n.Kind != Symlink && h.rng.IntN(5) == 0 {
		p.chmod(name, n.Perm&0o711|pick(h.simulation, []uint16{0, 0o040, 0o044, 0o066}))
	}
}

// rightsHistory adds files whose modes are known at all times. Bob owns some of them, and works on the drive. People
// only remove rights to read, and only add rights to write, so the order of their changes does not matter.
type rightsHistory struct {
	*randomHistory
	set     map[*site]map[string]uint16 // the modes if nothing travelled
	removed map[string]uint16           // the bits that must vanish everywhere
	bobs    map[string]*memInode
}

func newRightsHistory(sim *simulation) *rightsHistory {
	modes := map[string]uint16{}
	h := &rightsHistory{set: map[*site]map[string]uint16{}, removed: map[string]uint16{}, bobs: map[string]*memInode{}}
	for _, dir := range []string{"ann", "bob", "family"} {
		sim.drive.write(dir+"/f", sim.newBytes())
		modes[dir], modes[dir+"/f"] = 0o644, 0o644
	}

	sim.drive.shared = []string{"family"}
	sim.drive.find("bob").walk("bob", func(name string, n *memInode) {
		n.Foreign, n.durable.Foreign, h.bobs[name] = true, true, n
	})

	for _, p := range sim.sites() {
		h.set[p] = maps.Clone(modes)
	}

	sim.settle()
	h.randomHistory = newRandomHistory(sim)
	h.loneWriter, h.loneWriterFiles = nil, nil
	return h
}

func (h *rightsHistory) act(p *site) {
	name := pick(h.simulation, append(sortedKeys(h.set[p]), "ann/f", "ann/f"))
	switch n, action := p.find(name), h.rng.IntN(5); {
	case action == 0:
		bits := pick(h.simulation, []uint16{0o020, 0o022})
		h.set[p][name] |= bits
		p.chmod(name, n.Perm|bits)
	case action == 1 || n.Kind == Dir:
		bits := pick(h.simulation, []uint16{0o004, 0o040, 0o044})
		h.set[p][name] &^= bits
		if strings.HasPrefix(name, "ann") {
			h.removed[name] |= bits
		}
		p.chmod(name, n.Perm&^bits)
	case h.bobs[name] == nil || p == h.drive:
		p.write(name, h.newBytes())
	default:
		p.setAttrs(name, n.Perm, p.memDisk.now())
	}
}

func (h *rightsHistory) check(settled bool) {
	for p, modes := range h.set {
		for name, set := range modes {
			got, want := p.find(name).Perm, set&^h.removed[name]
			h.require(got == want || (!settled && got&^set == 0 && want&^got == 0),
				"%s has the mode %o on %s, not %o", name, got, p.name, want)
		}
	}
	for name, n := range h.bobs {
		h.require(h.drive.find(name) == n, "%s was replaced", name)
	}
}

func TestRandomHistoriesOfTwoUsersKeepRights(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Seeds(t, testenv.ByTier(20, 1000, 50_000)) {
		h := newRightsHistory(newSimulation(t, seed))

		for range 40 {
			switch event := h.rng.IntN(6); {
			case event < 3:
				h.act(h.randomSite())
			case event == 3:
				h.randomSite().write(h.randomPath(), h.newBytes())
			default:
				h.runDisruptedRound(pick(h.simulation, h.laptops()), injectedFaults)
			}
			h.check(false)
		}

		for _, finish := range h.pendingCloses {
			finish()
		}
		h.converge()
		h.check(true)
	}
}
