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
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 3, harness.Options{Data: filepath.Join(loopDisk.Dir, "peers")})

	const pageSize, pageCount = 4096, 50
	for round := range harness.SizeByTier(2, 4) {
		p := c.Peer(round%3 + 1)
		dir := fmt.Sprint("d", round)
		must(t, os.Mkdir(p.Path(dir), 0o755))
		name := filepath.Join(dir, "db")
		want := make([]byte, pageSize*pageCount)
		f, err := os.Create(p.Path(name))
		must(t, errors.Join(err, f.Truncate(int64(len(want)))))

		writeAndSync := func(i int) {
			off := i * 7919 * 101 % (len(want) - 2*pageSize)
			data := seededBytes(uint64(round*1000+i), 300+i*997%(2*pageSize-300))
			copy(want[off:], data)
			_, err := f.WriteAt(data, int64(off))
			must(t, errors.Join(err, f.Sync()))
		}
		for i := range 100 {
			writeAndSync(i)
		}

		ctlOK(t, p, "snapshot", "create", p.Path(dir), "before")
		snapshotContent := append([]byte(nil), want...)
		for i := range 100 {
			writeAndSync(100 + i)
			mustRead(t, c.Peer((round+1)%3+1).Path(name), want)
		}

		if round%2 == 1 {
			loopDisk.CutPower(t)
		}
		c.KillAll()
		f.Close() // its daemon is dead
		if round%2 == 1 {
			loopDisk.Replug(t)
		}

		fx := &salvageFixture{T: t}
		for _, p := range c.Peers() {
			fx.dataDirs = append(fx.dataDirs, p.Data)
		}
		salvageDir := filepath.Join(t.TempDir(), "saved")
		fx.runSalvage(0, append(fx.dataDirs, "--only", "/"+dir, "--to", salvageDir)...)
		mustRead(t, filepath.Join(salvageDir, "db"), want)

		c.RestartAll()
		for _, p := range c.Peers() {
			mustRead(t, p.Path(name), want)
			mustRead(t, p.Path(dir, ".snapshots", "before", "db"), snapshotContent)
		}

		ctlOK(t, p, "wait", "durable", p.Path(dir))
		var report admin.Fsck
		p.CtlJSON(&report, "fsck", p.Mount)
		if report.Bad > 0 || len(report.Damaged) > 0 {
			t.Errorf("fsck: %+v", report)
		}
		for _, p := range c.Peers() {
			if n := p.CountInLog("lacks extents") + p.CountInLog("not synced are gone"); n > 0 {
				t.Errorf("%s has missed extents:\n%s", p.Name(), readLog(t, p))
			}
		}
	}
}
