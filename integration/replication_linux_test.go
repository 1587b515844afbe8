package integration

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

func TestTreeIsTheSameOnEveryMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	for _, src := range sourceDirs() {
		name := filepath.Base(src)
		want := harness.ReadTree(t, src)
		harness.CopyTree(t, src, c.Peer(1).Path(name), nil)
		for i := 2; i <= 3; i++ {
			harness.WantSameTree(t, c.Peer(i).Path(name), harness.ReadTree(t, c.Peer(i).Path(name)), want)
		}
		if err := os.RemoveAll(c.Peer(2).Path(name)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Lstat(c.Peer(3).Path(name)); !os.IsNotExist(err) {
			t.Errorf("removed on mount 2, but mount 3 says %v", err)
		}
	}
	c.WaitHealthy()
}

// A peer that is not involved in a copy dies during it. The copy continues. The cluster reports that it is degraded,
// and recovers when the peer is back.
func TestCopyContinuesWhenAnotherPeerDies(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	src := sourceDirs()[0]
	want := harness.ReadTree(t, src)

	harness.CopyTree(t, src, c.Peer(1).Path("tree"), func(files int) {
		if files == 100 {
			c.Peer(3).Kill()
		}
	})

	harness.WantSameTree(t, "mount 1 with a peer away", harness.ReadTree(t, c.Peer(1).Path("tree")), want)
	harness.WantSameTree(t, "mount 2 with a peer away", harness.ReadTree(t, c.Peer(2).Path("tree")), want)
	var st admin.Status
	waitUntil(t, "the cluster says that it is degraded", func() bool { // the copy may end before the peer is missed
		return c.Peer(1).CtlJSON(&st, "status") == 6 && st.Cluster.Health == admin.Degraded
	})

	c.Peer(3).Restart()
	c.WaitHealthy()
	waitUntil(t, "the cluster says that it is healthy", func() bool { // a pause of this machine interrupts the lease
		return c.Peer(1).CtlJSON(&st, "status") == 0 && st.Cluster.Health == admin.Healthy
	})
	harness.WantSameTree(t, "mount 3 after its return", harness.ReadTree(t, c.Peer(3).Path("tree")), want)
	if n := harness.CheckCopies(t, c.Peer(2), "tree", 2); n == 0 {
		t.Error("the stores hold no extents")
	}
}

// All peers are killed. Then everything is still there, and no file on their disks shows users' data.
func TestDataSurvivesKillOfAllPeersEncrypted(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	src := sourceDirs()[len(sourceDirs())-1]
	want := harness.ReadTree(t, src)
	harness.CopyTree(t, src, c.Peer(1).Path("tree"), nil)
	storeMarkers(t, c.Peer(1))

	c.KillAll()
	for _, p := range c.Peers() {
		wantMarkersEncrypted(t, p, "killed")
	}
	for _, marker := range secretMarkers[2:7] { // otherwise the search would prove nothing
		if found, err := raftLogContains(t, c.Peer(1), marker); !found {
			t.Errorf("%s is not in the log, %v", marker, err)
		}
	}

	c.RestartAll()
	for i, p := range c.Peers() {
		harness.WantSameTree(t, "mount "+string(rune('1'+i)), harness.ReadTree(t, p.Path("tree")), want)
		wantMarkersReadable(t, p)
		wantMarkersEncrypted(t, p, "started again")
	}
}

// Two peers join, one after the other. Existing data gets its second copy.
func TestJoiningRaisesCopies(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	src := sourceDirs()[0]
	want := harness.ReadTree(t, src)
	harness.CopyTree(t, src, c.Peer(1).Path("tree"), nil)
	harness.CheckCopies(t, c.Peer(1), "tree", 1)

	for range 2 {
		p := c.Add()
		harness.WantSameTree(t, "the mount of a peer that joined", harness.ReadTree(t, p.Path("tree")), want)
		c.WaitHealthy()
		harness.CheckCopies(t, p, "tree", 2)
	}
	st := c.Peer(2).Status()
	if st.Cluster.Voters != 3 || len(st.Peers) != 3 {
		t.Errorf("%d voters of %d peers", st.Cluster.Voters, len(st.Peers))
	}

	// Now the cluster survives the loss of any peer.
	c.Peer(1).Kill()
	harness.WantSameTree(t, "mount 2 without peer 1", harness.ReadTree(t, c.Peer(2).Path("tree")), want)
}
