package synced

import (
	"maps"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// maybeChmod gives a file a random mode in one of five calls.
func (h *randomHistory) maybeChmod(s *site, name string) {
	if n := s.find(name); n != nil && n.Kind != Symlink && h.rng.IntN(5) == 0 {
		s.chmod(name, n.Perm&0o711|pick(h.simulation, []uint16{0, 0o040, 0o044, 0o066}))
	}
}

// rightsHistory adds files whose modes are known at all times. Bob owns some of them, and works on the drive. People
// only remove rights to read, and only add rights to write, so the order of their changes does not matter.
type rightsHistory struct {
	*randomHistory
	localModes  map[*site]map[string]uint16 // the modes that each site would have without syncing
	removedBits map[string]uint16           // the bits that must vanish everywhere
	bobsFiles   map[string]*memInode
}

func newRightsHistory(sim *simulation) *rightsHistory {
	modes := map[string]uint16{}
	h := &rightsHistory{
		localModes:  map[*site]map[string]uint16{},
		removedBits: map[string]uint16{},
		bobsFiles:   map[string]*memInode{},
	}
	for _, dir := range []string{"ann", "bob", "family"} {
		sim.drive.write(dir+"/f", sim.newBytes())
		modes[dir], modes[dir+"/f"] = 0o644, 0o644
	}

	sim.drive.sharedFolders = []string{"family"}
	sim.drive.find("bob").walk("bob", func(name string, n *memInode) {
		n.Foreign, n.durable.Foreign, h.bobsFiles[name] = true, true, n
	})

	for _, s := range sim.sites() {
		h.localModes[s] = maps.Clone(modes)
	}

	sim.syncUntilIdle()
	h.randomHistory = newRandomHistory(sim)
	h.loneWriter, h.loneWriterFiles = nil, nil
	return h
}

func (h *rightsHistory) changeRandomFile(s *site) {
	name := pick(h.simulation, append(sortedKeys(h.localModes[s]), "ann/f", "ann/f"))
	switch n, action := s.find(name), h.rng.IntN(5); {
	case action == 0:
		bits := pick(h.simulation, []uint16{0o020, 0o022})
		h.localModes[s][name] |= bits
		s.chmod(name, n.Perm|bits)
	case action == 1 || n.Kind == Dir:
		bits := pick(h.simulation, []uint16{0o004, 0o040, 0o044})
		h.localModes[s][name] &^= bits
		if strings.HasPrefix(name, "ann") {
			h.removedBits[name] |= bits
		}
		s.chmod(name, n.Perm&^bits)
	case h.bobsFiles[name] == nil || s == h.drive:
		s.write(name, h.newBytes())
	default:
		s.setAttrs(name, n.Perm, s.memDisk.now())
	}
}

func (h *rightsHistory) checkModes(settled bool) {
	for s, modes := range h.localModes {
		for name, localMode := range modes {
			got, want := s.find(name).Perm, localMode&^h.removedBits[name]
			h.require(got == want || (!settled && got&^localMode == 0 && want&^got == 0),
				"%s has the mode %o on %s, not %o", name, got, s.name, want)
		}
	}
	for name, n := range h.bobsFiles {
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
				h.changeRandomFile(h.randomSite())
			case event == 3:
				h.randomSite().write(h.randomPath(), h.newBytes())
			default:
				h.runDisruptedRound(pick(h.simulation, h.laptops()), injectedFaults)
			}
			h.checkModes(false)
		}

		for _, closeFile := range h.pendingCloses {
			closeFile()
		}
		h.converge()
		h.checkModes(true)
	}
}
