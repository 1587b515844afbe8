package node

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/level"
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

		if s, err := a.Status(t.Context()); err != nil || s.Cluster.NextFailure == "" ||
			strings.Contains(s.Cluster.NextFailure, " too") {
			t.Errorf("before any failure: %q, %v", s.Cluster.NextFailure, err)
		}

		c.stop()
		a.waitUntil("it is seen as dead", a.seesInState(c, cluster.Dead))
		states := map[string]int{}
		for _, name := range []string{"/f", "/g", "/h", "/i"} {
			w, err := a.Where(t.Context(), name)
			must(t, err)
			for _, e := range w.Extents {
				for _, r := range e.Replicas {
					if (r.State == "unreachable") != (r.Peer == c.id.ID().String()) {
						t.Errorf("%s: a replica on %.7s is %s", name, r.Peer, r.State)
					}
					states[r.State]++
				}
			}
		}
		if states["unreachable"] == 0 || states["ok"] == 0 {
			t.Errorf("%v", states)
		}

		for name, readable := range map[string]bool{"/f": true, "/alone": false} {
			w, err := a.Where(t.Context(), name)
			must(t, err)
			if durable, err := a.Durable(t.Context(), name); err != nil || durable != readable ||
				(w.Unsafe == "") != readable {
				t.Errorf("%s: durable is %v, and where says %q: %v", name, durable, w.Unsafe, err)
			}
		}

		for _, x := range []*testPeer{a, b} {
			s, err := x.Status(t.Context())
			if err != nil || s.Cluster.Health != admin.Degraded ||
				!strings.Contains(s.Cluster.NextFailure, "the drive stops") ||
				!strings.Contains(s.Cluster.NextFailure, "no other copy that is there") {
				t.Errorf("%s: %q, %v", s.Cluster.Health, s.Cluster.NextFailure, err)
			}
		}
	})
}

func TestDurableCoversBytesThatOnlySnapshotsHold(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		a.waitUntil("snapshots are possible", func() bool { return a.store.Machine.Level() >= level.Safety })

		c.writeSingleCopy("alone")
		_, err := c.store.Apply(t.Context(), meta.TakeSnapshot{Dir: meta.Root, Name: "s", Path: "/"})
		must(t, err)
		a.waitUntil("all is on disk", a.isDurable)

		must(t, a.WithInode(t.Context(), "/alone", func(_ *meta.MaintenanceQueryView, i meta.Inode) error {
			_, err := a.store.Apply(t.Context(), meta.SetAttr{Ino: i.Ino, Mask: meta.SetSize})
			return err
		}))
		a.waitUntil("only the snapshot has the bytes", func() bool {
			v := a.store.FullView(0)
			defer v.Close()
			shadows, _ := v.AllShadows(0, 1)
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
