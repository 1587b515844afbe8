package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// Scrub, fsck, drain and salvage cover files that only the trash or only a snapshot holds.
func TestMaintenanceCoversTrashAndSnapshotFiles(t *testing.T) {
	harness.Parallel(t)
	const files, size = 8, 100_000
	fx := clusterFixture{harness.Start(t, 3, harness.Options{Copies: 2}), t}
	p := fx.Peer(1)
	dirs := []string{"trash", "snapshot"}
	contentOf := func(dir, i int) []byte { return seededBytes(uint64(dir*files+i), size) }
	var extents [files][]string

	for k, dir := range dirs {
		fx.must(os.Mkdir(p.Path(dir), 0o755))
		for i := range files {
			fx.save(p.Path(dir, fmt.Sprint(i)), contentOf(k, i))
			where, err := p.Admin.Where(t.Context(), fmt.Sprint("/", dir, "/", i))
			fx.must(err)
			extents[i] = append(extents[i], where.Extents[0].ID)
		}
	}

	takeSnapshot(t, p, "snapshot", "s")
	fx.ctl(1, 0, "", "layout", "set", p.Path("snapshot"), "trash=off")
	fx.must(os.RemoveAll(p.Path("trash")), os.RemoveAll(p.Path("snapshot")))
	waitUntil(t, "the snapshot alone holds its files", func() bool {
		held := p.Status().Snapshots.HeldBytes
		return held != nil && *held >= files*size
	})

	// damageReplicas damages so many replicas of file i in both directories.
	damageReplicas := func(i, replicas int) {
		for _, id := range extents[i] {
			remaining := replicas
			for _, q := range fx.Peers() {
				if path, _, blocksOffset := findExtentRecord(t, q, id); path != "" && remaining > 0 {
					flipBit(t, path, blocksOffset+150, 3)
					remaining--
				}
			}
		}
	}

	runFsck := func(p *harness.Peer) (report admin.Fsck) {
		p.CtlJSON(&report, "fsck")
		if report.Files != 2*files {
			t.Fatalf("%+v", report)
		}
		return report
	}

	damageReplicas(0, 1)
	if health := sumScrubHealth(runScrub(t, p)); health.Healed != 2 || runFsck(p).Bad != 0 {
		t.Fatalf("after the scrub: %+v, %+v", health, runFsck(p))
	}

	damageReplicas(1, 1)
	if report := runFsck(p); report.Bad != 2 || len(report.Damaged) != 0 {
		t.Fatalf("%+v", report)
	}
	waitUntil(t, "the replicas that fsck has found are healed", func() bool { return runFsck(p).Bad == 0 })

	fx.ctl(1, 0, "", "peer", "drain", fx.Peer(3).Name(), "--wait")
	fx.Peer(3).Kill()
	if report := runFsck(p); report.Bad != 0 || len(report.Damaged) != 0 {
		t.Fatalf("after the drain: %+v", report)
	}

	damageReplicas(2, 2)
	var lost []string
	for _, f := range runFsck(p).Damaged {
		lost = append(lost, fmt.Sprint(f.Path, " ", f.InTrash))
	}
	if !slices.Equal(lost, []string{"/snapshot/.snapshots/s/2 false", "/trash/2 true"}) {
		t.Errorf("fsck names %q", lost)
	}

	// After the drain, one peer has everything.
	fx.KillAll()
	for k, tc := range []struct{ flag, pattern string }{
		{"--trash", "dfs-salvage.trash/trash/%d@*"}, {"--only=/snapshot/.snapshots/s", "%d"},
	} {
		target := t.TempDir()
		out, _ := exec.Command(harness.Program("dfsd"), "salvage", p.Data, tc.flag, "--to", target).CombinedOutput()
		for i := range files {
			found, _ := filepath.Glob(filepath.Join(target, fmt.Sprintf(tc.pattern, i)))
			if i == 2 {
				continue
			} else if len(found) != 1 {
				t.Fatalf("%q for file %d after:\n%s", found, i, out)
			}
			fx.wantContent(found[0], contentOf(k, i))
		}
	}
}
