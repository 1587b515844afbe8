package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/fs/extent"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// modelTree is a tree on a drive with erasure coding, and a plain copy of its contents.
type modelTree struct {
	t       *testing.T
	cluster *harness.Cluster
	want    map[string][]byte
}

// writeFile writes a file through a mount and records its content.
func (tree *modelTree) writeFile(peer int, name string, b []byte) {
	tree.t.Helper()
	tree.want[name] = b
	path := tree.cluster.Peer(peer).Path("tree", name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		tree.t.Fatal(err)
	}
	if err := os.WriteFile(path, b, 0o644); err != nil {
		tree.t.Fatal(err)
	}
}

// copyFile copies a file within a mount like cp, so that the copy shares blocks.
func (tree *modelTree) copyFile(path, name string) {
	tree.t.Helper()
	src, err := os.Open(path)
	if err != nil {
		tree.t.Fatal(err)
	}
	defer src.Close()
	dst, err := os.Create(path + ".copy")
	if err == nil {
		_, err = io.Copy(dst, src) // uses copy_file_range
		err = errors.Join(err, dst.Close())
	}
	if err != nil {
		tree.t.Fatal(err)
	}
	tree.want[name+".copy"] = tree.want[name]
}

// verifyOn compares all files on some mounts with the plain copy.
func (tree *modelTree) verifyOn(peers ...int) {
	tree.t.Helper()
	for _, n := range peers {
		for name, want := range tree.want {
			got, err := os.ReadFile(tree.cluster.Peer(n).Path("tree", name))
			if err != nil || !bytes.Equal(got, want) {
				tree.t.Fatalf("mount %d: %s has %d bytes, want %d: %v", n, name, len(got), len(want), err)
			}
		}
	}
}

// countStriped returns how many extents of the files are in stripes, and how many there are in total. It leaves out the
// tiny files that every peer has with the metadata.
func (tree *modelTree) countStriped(peer int) (striped, total int) {
	tree.t.Helper()
	members := len(tree.cluster.Peer(peer).Status().Peers)
	for name := range tree.want {
		var where admin.Where
		if code := tree.cluster.Peer(peer).CtlJSON(&where, "where",
			tree.cluster.Peer(peer).Path("tree", name)); code != 0 {
			tree.t.Fatalf("where %s: exit code %d", name, code)
		}
		for _, e := range where.Extents {
			if where.Size <= extent.InlineMax && len(e.Replicas) == members {
				continue
			}
			total++
			if len(e.Replicas) == 3 {
				striped++
			}
		}
	}
	return striped, total
}

// storageRatio returns how many bytes the peers store for each byte of the files.
func (tree *modelTree) storageRatio() float64 {
	tree.t.Helper()
	var plan admin.LayoutPlan
	if code := tree.cluster.Peer(1).CtlJSON(&plan, "layout", "plan",
		tree.cluster.Peer(1).Path("tree"), "copies=2"); code != 0 {
		tree.t.Fatalf("layout plan: exit code %d", code)
	}
	return float64(plan.Now) / float64(plan.Bytes)
}

// freeBytes returns how many bytes of a directory are free once its data is converted, and how many df offers now.
func (tree *modelTree) freeBytes(dir string) (converted, now uint64) {
	tree.t.Helper()
	var st unix.Statfs_t
	if err := unix.Statfs(tree.cluster.Peer(1).Path(dir), &st); err != nil {
		tree.t.Fatal(err)
	}
	return st.Bfree * uint64(st.Bsize), st.Bavail * uint64(st.Bsize)
}

func (tree *modelTree) mustCtl(peer int, args ...string) string {
	tree.t.Helper()
	out, code := tree.cluster.Peer(peer).Ctl(args...)
	if code != 0 {
		tree.t.Fatalf("dfsctl %v: exit code %d: %s", args, code, out)
	}
	return out
}

// A tree of small and large files is converted to stripes. It is read on all mounts, read while a peer is missing, and
// repaired on another peer. Then files are rewritten, truncated, copied and removed. The tree always equals its plain
// copy.
func TestErasureCodedTreeSurvivesChangesAndPeerLoss(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 4, harness.Options{Env: []string{"DFS_STRIPE_AFTER=2s"}})
	tree := &modelTree{t: t, cluster: c, want: map[string][]byte{}}
	if err := os.Mkdir(c.Peer(1).Path("tree"), 0o755); err != nil {
		t.Fatal(err)
	}
	out := tree.mustCtl(1, "layout", "set", c.Peer(1).Path("tree"), "ec=2+1")
	t.Log(out)

	for i := range 60 {
		tree.writeFile(1+i%4, fmt.Sprintf("small/%d", i), seededBytes(uint64(i), 100+i*i*7))
	}
	tree.writeFile(2, "large", seededBytes(99, 9<<20+77))
	t.Log(tree.mustCtl(1, "layout", "plan", c.Peer(1).Path("tree"), "ec=2+1"))

	start := time.Now()
	t.Log(tree.mustCtl(3, "layout", "convert", "--wait", c.Peer(3).Path("tree")), time.Since(start))
	if striped, total := tree.countStriped(2); striped < total {
		t.Fatalf("%d of %d extents lie in stripes", striped, total)
	}
	tree.verifyOn(1, 2, 3, 4)

	freeAsCopies, _ := tree.freeBytes(".")
	if freeAsStripes, offered := tree.freeBytes("tree"); freeAsStripes < freeAsCopies*5/4 ||
		freeAsStripes > freeAsCopies*3/2 || offered > freeAsCopies*9/8 {
		t.Errorf("df shows %d free bytes in stripes of 2+1, offers %d, and shows %d in two copies",
			freeAsStripes, offered, freeAsCopies)
	}

	// Back to copies and to stripes again.
	tree.mustCtl(1, "layout", "set", c.Peer(1).Path("tree"), "copies=2")
	t.Log(tree.mustCtl(1, "layout", "convert", "--wait", c.Peer(1).Path("tree")))
	if ratio := tree.storageRatio(); ratio < 1.99 || ratio > 2.01 {
		t.Fatalf("%.2f bytes are stored for each byte in two copies", ratio)
	}
	tree.verifyOn(1, 2)
	tree.mustCtl(1, "layout", "set", c.Peer(1).Path("tree"), "ec=2+1")
	tree.mustCtl(1, "layout", "convert", "--wait", c.Peer(1).Path("tree"))
	if ratio := tree.storageRatio(); ratio > 1.51 {
		t.Fatalf("%.2f bytes are stored for each byte in stripes again", ratio)
	}

	c.Peer(4).Kill()
	start = time.Now()
	tree.verifyOn(1, 2, 3)
	t.Logf("read %d files on three mounts without a peer in %v", len(tree.want), time.Since(start))

	t.Log(tree.mustCtl(1, "peer", "remove", "peer-4", "--yes"))
	c.Peer(4).MarkRemoved()
	c.WaitHealthy()
	tree.verifyOn(1, 2, 3)

	for i := range 60 {
		name := fmt.Sprintf("small/%d", i)
		path := c.Peer(1+i%3).Path("tree", name)
		switch i % 5 {
		case 0:
			tree.writeFile(1+i%3, name, seededBytes(uint64(i+1000), 3000))
		case 1:
			tree.want[name] = tree.want[name][:len(tree.want[name])/2]
			if err := os.Truncate(path, int64(len(tree.want[name]))); err != nil {
				t.Fatal(err)
			}
		case 2:
			delete(tree.want, name)
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		case 3:
			tree.copyFile(path, name)
		}
	}

	tree.verifyOn(1, 2, 3)
	tree.mustCtl(2, "layout", "convert", "--wait", c.Peer(2).Path("tree"))
	tree.verifyOn(1, 2, 3)
	tree.mustCtl(1, "fsck", c.Peer(1).Path("tree"))

	// Two peers cannot hold three shards. So the files are converted back to replicas before the third peer leaves.
	tree.mustCtl(1, "peer", "remove", "peer-3", "--yes")
	c.Peer(3).MarkRemoved()
	if striped, total := tree.countStriped(1); striped > 0 {
		t.Errorf("%d of %d extents lie in stripes of three on two peers", striped, total)
	}
	tree.verifyOn(1, 2)
	tree.mustCtl(1, "fsck", c.Peer(1).Path("tree"))
}

// Files are written while the leader converts every file that has been unchanged for a second. Peers other than the
// writer's are killed and restarted all the time. In the end all data exists, and can be read without any one of the
// peers.
func TestConversionToStripesSurvivesPeerKills(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 4, harness.Options{Env: []string{"DFS_STRIPE_AFTER=1s"}})
	tree := &modelTree{t: t, cluster: c, want: map[string][]byte{}}
	if err := os.Mkdir(c.Peer(1).Path("tree"), 0o755); err != nil {
		t.Fatal(err)
	}
	tree.mustCtl(1, "layout", "set", c.Peer(1).Path("tree"), "ec=2+1")

	duration := 20 * time.Second
	if harness.Soak() {
		duration = 5 * time.Minute
	}
	rng := testenv.PCG(t, 1, 2)
	kills := 0

	for deadline, n := time.Now().Add(duration), 0; time.Now().Before(deadline); n++ {
		victim := 2 + rng.IntN(3)
		c.Peer(victim).Kill()
		kills++
		for i := range 40 {
			size := 1 + rng.IntN(200_000)
			if i == 0 {
				size = 5 << 20
			}
			tree.writeFile(1, fmt.Sprint("f", rng.IntN(200)), seededBytes(uint64(n*100+i), size))
		}
		c.Peer(victim).Restart()
	}

	c.WaitHealthy()
	striped, total := tree.countStriped(1)
	t.Logf("%d kills; %d of %d extents lie in stripes", kills, striped, total)
	if striped == 0 {
		t.Error("nothing was converted meanwhile")
	}
	tree.verifyOn(1, 2, 3, 4)

	tree.mustCtl(1, "layout", "convert", "--wait", c.Peer(1).Path("tree"))
	for n := 2; n <= 4; n++ {
		c.Peer(n).Kill()
		tree.verifyOn(1)
		c.Peer(n).Restart()
	}
}

// A tree of small files and a large one lie in stripes of 4+2 on six peers. They take at most 1.6 times their size, and
// everything can be read while any two peers are dead.
func TestFourPlusTwoStripesSurviveTwoDeadPeers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 6, harness.Options{})
	tree := &modelTree{t: t, cluster: c, want: map[string][]byte{}}
	if err := os.Mkdir(c.Peer(1).Path("tree"), 0o755); err != nil {
		t.Fatal(err)
	}
	tree.mustCtl(1, "layout", "set", c.Peer(1).Path("tree"), "ec=4+2")

	for i := range 400 {
		tree.writeFile(1, fmt.Sprintf("%d/%d", i%20, i), seededBytes(uint64(i), 50+i*i%9000))
	}
	tree.writeFile(1, "large", seededBytes(4711, 48<<20+5))
	t.Log(tree.mustCtl(1, "layout", "convert", "--wait", c.Peer(1).Path("tree")))

	logicalBytes := 0
	for _, b := range tree.want {
		logicalBytes += len(b)
	}
	var plan admin.LayoutPlan
	if code := c.Peer(1).CtlJSON(&plan, "layout", "plan", c.Peer(1).Path("tree"), "ec=4+2"); code != 0 {
		t.Fatalf("layout plan: exit code %d", code)
	}
	ratio := float64(plan.Now) / float64(logicalBytes)
	t.Logf("%d files: %.3f bytes are stored for each byte", len(tree.want), ratio)
	if ratio > 1.6 {
		t.Errorf("%.2f bytes are stored for each byte", ratio)
	}

	for _, dead := range [][2]int{{5, 6}, {3, 2}} {
		c.Peer(dead[0]).Kill()
		c.Peer(dead[1]).Kill()
		start := time.Now()
		tree.verifyOn(1, 4)
		t.Logf("read on two mounts without peers %v in %v", dead, time.Since(start))
		c.Peer(dead[0]).Restart()
		c.Peer(dead[1]).Restart()
	}
	tree.verifyOn(5)
}
