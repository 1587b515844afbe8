package synced

import "testing"

func (t watched) Versions(paths []string) (versions []uint64) {
	t.do("writers", paths[0], "", func() error { versions = t.disk.Versions(paths); return nil })
	return versions
}

func (w *world) settleWithoutTransfers() {
	w.hook = func(c *call) {
		moves := c.op == "create" || (c.op == "read" && c.side == drive && c.path != c.by.pair.markerName())
		w.require(!moves, "%s calls %s %s", c.by.name, c.op, c.path)
	}
	w.settle()
}

func TestRenameTouchAndChmodMoveNoBytes(t *testing.T) {
	w := worldWith(t, "f", "1")
	name := "f"

	for i, p := range w.places() {
		w.a.start()
		p.move(name, p.name)
		name = p.name
		w.settleWithoutTransfers()
		p.setAttrs(name, p.find(name).Perm, int64(i))
		w.settleWithoutTransfers()
		p.chmod(name, []uint16{0o640, 0o600, 0o700}[i])
		w.settleWithoutTransfers()
	}

	mtime := w.drive.find(name).Mtime
	w.drive.write(name, "2")
	w.drive.setAttrs(name, 0o700, mtime)
	w.expect(name, "2")
}

func TestBaseWithoutVersionsGetsThem(t *testing.T) {
	w := worldWith(t, "f", "1", "edited", "2")
	w.a.pair.base.top.walk(".", func(_ string, n *lastSyncedTreeNode) { n.version = 0 })
	w.must(w.a.pair.base.rewrite(w.a.disk))
	w.require(w.a.find(basePath).data[headBytes] == plainFormat, "dfs 0.5.0 could not read it")

	w.drive.write("edited", "3")
	w.a.start()
	w.settle()

	w.drive.move("f", "g")
	w.settleWithoutTransfers()
	w.expect("g", "1", "edited", "3")
}
