package node

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

func TestReplicaOnDeadPeerIsReportedUnreachable(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, b, c := startThreePeers(t)
		for _, name := range []string{"f", "g", "h", "i"} {
			c.writeFile(name, testBlocks(7))
		}
		c.writeSingleCopy("alone")
		a.waitUntil("all is on disk", func() bool {
			_, err := a.Where(t.Context(), "/alone")
			return err == nil && a.isDurable() && a.isHealthy()
		})

		if status, err := a.Status(t.Context()); err != nil || status.Cluster.NextFailure == "" ||
			strings.Contains(status.Cluster.NextFailure, " too") {
			t.Errorf("before any failure: %q, %v", status.Cluster.NextFailure, err)
		}

		c.stop()
		a.waitUntil("it is seen as dead", a.seesInState(c, cluster.Dead))
		states := map[string]int{}
		for _, name := range []string{"/f", "/g", "/h", "/i"} {
			where, err := a.Where(t.Context(), name)
			must(t, err)
			for _, e := range where.Extents {
				for _, replica := range e.Replicas {
					if (replica.State == "unreachable") != (replica.Peer == c.id.ID().String()) {
						t.Errorf("%s: a replica on %.7s is %s", name, replica.Peer, replica.State)
					}
					states[replica.State]++
				}
			}
		}
		if states["unreachable"] == 0 || states["ok"] == 0 {
			t.Errorf("%v", states)
		}

		for name, readable := range map[string]bool{"/f": true, "/alone": false} {
			where, err := a.Where(t.Context(), name)
			must(t, err)
			if durable, err := a.Durable(t.Context(), name); err != nil || durable != readable ||
				(where.Unsafe == "") != readable {
				t.Errorf("%s: durable is %v, and where says %q: %v", name, durable, where.Unsafe, err)
			}
		}

		for _, peer := range []*testPeer{a, b} {
			status, err := peer.Status(t.Context())
			if err != nil || status.Cluster.Health != admin.Degraded ||
				!strings.Contains(status.Cluster.NextFailure, "the drive stops") ||
				!strings.Contains(status.Cluster.NextFailure, "would become unreadable") {
				t.Errorf("%s: %q, %v", status.Cluster.Health, status.Cluster.NextFailure, err)
			}
		}
	})
}

func TestDurableCoversBytesThatOnlySnapshotsHold(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)

		c.writeSingleCopy("alone")
		_, err := c.store.Apply(t.Context(), meta.TakeSnapshot{Dir: meta.Root, Name: "s", Path: "/"})
		must(t, err)
		a.waitUntil("all is on disk", a.isDurable)

		must(t, a.WithInode(t.Context(), "/alone", func(_ *meta.StateView, inode meta.Inode) error {
			_, err := a.store.Apply(t.Context(), meta.SetAttr{Ino: inode.Ino, Mask: meta.SetSize})
			return err
		}))
		a.waitUntil("only the snapshot has the bytes", func() bool {
			view := a.store.FullView(0)
			defer view.Close()
			shadows, _ := view.AllShadows(0, 1)
			return len(shadows) > 0 && a.isDurable()
		})

		c.stop()
		a.waitUntil("it is seen as dead", a.seesInState(c, cluster.Dead))
		for path, want := range map[string]bool{"/alone": true, "/": false} {
			if got, err := a.Durable(t.Context(), path); err != nil || got != want {
				t.Errorf("%s: durable is %v: %v", path, got, err)
			}
		}
	})
}
