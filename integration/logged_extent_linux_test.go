package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// Small synced writes travel in the log. All peers die before their stores have the last ones, by kill -9 and by a
// power cut in turn. The file is whole in a salvage, in a snapshot and on every mount, and ends up in the stores.
func TestLoggedWritesSurviveCrashOfAllPeers(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	d := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(d.Dir, "peers")})

	const page, pages = 4096, 50
	for round := range harness.SizeByTier(2, 4) {
		p := c.Peer(round%3 + 1)
		dir := fmt.Sprint("d", round)
		must(t, os.Mkdir(p.Path(dir), 0o755))
		name := filepath.Join(dir, "db")
		want := make([]byte, page*pages)
		f, err := os.Create(p.Path(name))
		must(t, errors.Join(err, f.Truncate(int64(len(want)))))

		change := func(i int) {
			off := i * 7919 * 101 % (len(want) - 2*page)
			data := seededBytes(uint64(round*1000+i), 300+i*997%(2*page-300))
			copy(want[off:], data)
			_, err := f.WriteAt(data, int64(off))
			must(t, errors.Join(err, f.Sync()))
		}
		for i := range 100 {
			change(i)
		}

		ctlOK(t, p, "snapshot", "create", p.Path(dir), "before")
		before := append([]byte(nil), want...)
		for i := range 100 {
			change(100 + i)
			mustRead(t, c.Peer((round+1)%3+1).Path(name), want)
		}

		if round%2 == 1 {
			d.CutPower(t)
		}
		c.KillAll()
		f.Close() // its daemon is dead
		if round%2 == 1 {
			d.Replug(t)
		}

		fx := &salvageFixture{T: t}
		for _, p := range c.Peers() {
			fx.data = append(fx.data, p.Data)
		}
		to := filepath.Join(t.TempDir(), "saved")
		fx.runSalvage(0, append(fx.data, "--only", "/"+dir, "--to", to)...)
		mustRead(t, filepath.Join(to, "db"), want)

		c.RestartAll()
		for _, p := range c.Peers() {
			mustRead(t, p.Path(name), want)
			mustRead(t, p.Path(dir, ".snapshots", "before", "db"), before)
		}

		ctlOK(t, p, "wait", "durable", p.Path(dir))
		var doc admin.Fsck
		p.CtlJSON(&doc, "fsck", p.Mount)
		if doc.Bad > 0 || len(doc.Damaged) > 0 {
			t.Errorf("fsck: %+v", doc)
		}
		for _, p := range c.Peers() {
			if n := p.CountInLog("lacks extents") + p.CountInLog("not synced are gone"); n > 0 {
				t.Errorf("%s has missed extents:\n%s", p.Name(), readLog(t, p))
			}
		}
	}
}
