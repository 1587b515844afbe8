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
	bytesOf := func(dir, i int) []byte { return seededBytes(uint64(dir*files+i), size) }
	var extents [files][]string

	for k, dir := range dirs {
		fx.must(os.Mkdir(p.Path(dir), 0o755))
		for i := range files {
			fx.save(p.Path(dir, fmt.Sprint(i)), bytesOf(k, i))
			w, err := p.Admin.Where(t.Context(), fmt.Sprint("/", dir, "/", i))
			fx.must(err)
			extents[i] = append(extents[i], w.Extents[0].ID)
		}
	}

	takeSnapshot(t, p, "snapshot", "s")
	fx.ctl(1, 0, "", "layout", "set", p.Path("snapshot"), "trash=off")
	fx.must(os.RemoveAll(p.Path("trash")), os.RemoveAll(p.Path("snapshot")))
	waitUntil(t, "the snapshot alone holds its files", func() bool {
		held := p.Status().Snapshots.HeldBytes
		return held != nil && *held >= files*size
	})

	// rot damages so many replicas of file i in both directories.
	rot := func(i, replicas int) {
		for _, id := range extents[i] {
			left := replicas
			for _, q := range fx.Peers() {
				if path, _, blocks := findExtentRecord(t, q, id); path != "" && left > 0 {
					flipBit(t, path, blocks+150, 3)
					left--
				}
			}
		}
	}

	fsck := func(p *harness.Peer) (doc admin.Fsck) {
		p.CtlJSON(&doc, "fsck")
		if doc.Files != 2*files {
			t.Fatalf("%+v", doc)
		}
		return doc
	}

	rot(0, 1)
	if h := sumScrubHealth(runScrub(t, p)); h.Healed != 2 || fsck(p).Bad != 0 {
		t.Fatalf("after the scrub: %+v, %+v", h, fsck(p))
	}

	rot(1, 1)
	if doc := fsck(p); doc.Bad != 2 || len(doc.Damaged) != 0 {
		t.Fatalf("%+v", doc)
	}
	waitUntil(t, "the replicas that fsck has found are healed", func() bool { return fsck(p).Bad == 0 })

	fx.ctl(1, 0, "", "peer", "drain", fx.Peer(3).Name(), "--wait")
	fx.Peer(3).Kill()
	if doc := fsck(p); doc.Bad != 0 || len(doc.Damaged) != 0 {
		t.Fatalf("after the drain: %+v", doc)
	}

	rot(2, 2)
	var lost []string
	for _, f := range fsck(p).Damaged {
		lost = append(lost, fmt.Sprint(f.Path, " ", f.InTrash))
	}
	if !slices.Equal(lost, []string{"/snapshot/.snapshots/s/2 false", "/trash/2 true"}) {
		t.Errorf("fsck names %q", lost)
	}

	// After the drain, one peer has everything.
	fx.KillAll()
	for k, x := range []struct{ flag, pattern string }{
		{"--trash", "dfs-salvage.trash/trash/%d@*"}, {"--only=/snapshot/.snapshots/s", "%d"},
	} {
		to := t.TempDir()
		out, _ := exec.Command(harness.Program("dfsd"), "salvage", p.Data, x.flag, "--to", to).CombinedOutput()
		for i := range files {
			found, _ := filepath.Glob(filepath.Join(to, fmt.Sprintf(x.pattern, i)))
			if i == 2 {
				continue
			} else if len(found) != 1 {
				t.Fatalf("%q for file %d after:\n%s", found, i, out)
			}
			fx.wantContent(found[0], bytesOf(k, i))
		}
	}
}
