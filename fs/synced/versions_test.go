package synced

import "testing"

func (t hookedTree) Versions(paths []string) (versions []uint64) {
	t.intercept("writers", paths[0], "", func() error { versions = t.memDisk.Versions(paths); return nil })
	return versions
}

func (sim *simulation) settleWithoutTransfers() {
	sim.hook = func(c *treeCall) {
		moves := c.op == "create" || (c.op == "read" && c.side == drive && c.path != c.by.pair.markerName())
		sim.require(!moves, "%s calls %s %s", c.by.name, c.op, c.path)
	}
	sim.settle()
}

func TestRenameTouchAndChmodMoveNoBytes(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	name := "f"

	for i, p := range sim.sites() {
		sim.a.start()
		p.move(name, p.name)
		name = p.name
		sim.settleWithoutTransfers()
		p.setAttrs(name, p.find(name).Perm, int64(i))
		sim.settleWithoutTransfers()
		p.chmod(name, []uint16{0o640, 0o600, 0o700}[i])
		sim.settleWithoutTransfers()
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
	sim.a.start()
	sim.settle()

	sim.drive.move("f", "g")
	sim.settleWithoutTransfers()
	sim.requireConvergesTo("g", "1", "edited", "3")
}
