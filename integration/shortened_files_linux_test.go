package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// A power cut empties files of 0.5.0, the last release whose commits name unsynced bytes. Then it is updated.
func TestStatusNamesShortenedFiles(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	c := harness.Start(t, 2,
		harness.Options{
			Data:        filepath.Join(loopDisk.Dir, "peers"),
			ProgramsDir: harness.ReleaseOf("0.5.0").Programs(t),
		})
	fx := clusterFixture{c, t}
	p := c.Peer(1)

	var lost []string
	for cut := 0; len(lost) < 4; cut++ { // by chance the peers may have synced just before a cut
		if cut == 10 {
			t.Fatalf("the power cuts have taken only %q", lost)
		}
		fileName := func(k int) string { return fmt.Sprint("f-", cut, "-", k) }
		for k := range 8 {
			fx.must(writeFile(p.Path(fileName(k)), seededBytes(1, 64<<10)))
		}

		loopDisk.CutPower(t)
		c.KillAll()
		loopDisk.Replug(t)
		c.RestartAll()
		c.WaitHealthy()

		for k := range 8 {
			got, err := os.ReadFile(p.Path(fileName(k)))
			fx.must(err)
			if len(got) == 0 {
				lost = append(lost, fileName(k))
			}
		}
	}

	awaitShortened := func(p *harness.Peer, want []string) {
		t.Helper()
		waitUntil(t, fmt.Sprintf("%s names %q", p.Name(), want), func() bool {
			return slices.EqualFunc(p.Status().Shortened.Files, want,
				func(got admin.Path, fileName string) bool { return string(got) == "/"+fileName })
		})
	}

	c.Update(c.Peers()...)
	c.WaitHealthy()
	awaitShortened(p, lost)
	fx.ctl(1, 0, "  "+p.Path(lost[0])+"\n", "status")

	fx.must(writeFile(p.Path(lost[0]), seededBytes(1, 64<<10)), os.Remove(p.Path(lost[1])))
	fx.ctl(1, 0, "accepted 1 shortened file\n", "repair", "accept", p.Path(lost[2]))
	fx.ctl(1, 0, p.Path(lost[3]), "repair", "accept", "--dry-run", p.Mount)

	awaitShortened(c.Peer(2), lost[3:])
	fx.ctl(1, 0, p.Path(lost[3]), "repair", "accept", p.Mount)
	awaitShortened(c.Peer(2), nil)
}
