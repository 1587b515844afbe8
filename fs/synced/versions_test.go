package synced

import "testing"

func (t hookedTree) Versions(paths []string) (versions []uint64) {
	t.intercept("writers", paths[0], "", func() error { versions = t.memDisk.Versions(paths); return nil })
	return versions
}

func (sim *simulation) syncWithoutTransfers() {
	sim.hook = func(c *treeCall) {
		transfers := c.op == "create" || (c.op == "read" && c.side == drive && c.path != c.caller.pair.markerPath())
		sim.require(!transfers, "%s calls %s %s", c.caller.name, c.op, c.path)
	}
	sim.syncUntilIdle()
}

func TestRenameTouchAndChmodMoveNoBytes(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	name := "f"

	for i, s := range sim.sites() {
		sim.a.restart()
		s.move(name, s.name)
		name = s.name
		sim.syncWithoutTransfers()
		s.setAttrs(name, s.find(name).Perm, int64(i))
		sim.syncWithoutTransfers()
		s.chmod(name, []uint16{0o640, 0o600, 0o700}[i])
		sim.syncWithoutTransfers()
	}

	mtime := sim.drive.find(name).Mtime
	sim.drive.write(name, "2")
	sim.drive.setAttrs(name, 0o700, mtime)
	sim.requireConvergesTo(name, "2")
}

func TestBaselineWithoutVersionsIsUpgraded(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1", "edited", "2")
	sim.a.pair.base.top.walk(".", func(_ string, n *lastSyncedTreeNode) { n.version = 0 })
	sim.must(sim.a.pair.base.rewrite(sim.a.memDisk))
	sim.require(sim.a.find(basePath).data[headBytes] == plainFormat, "dfs 0.5.0 could not read it")

	sim.drive.write("edited", "3")
	sim.a.restart()
	sim.syncUntilIdle()

	sim.drive.move("f", "g")
	sim.syncWithoutTransfers()
	sim.requireConvergesTo("g", "1", "edited", "3")
}
