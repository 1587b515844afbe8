//go:build linux

package home

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// saveFilms creates the directory /films with files of the given size.
func (h *homeFixture) saveFilms(size int, names ...string) {
	h.Must(h.first.Use(func(d Mount) error { return d.Mkdir("/films") }))
	for _, name := range names {
		h.save(h.first, "/films/"+name, size)
	}
	h.awaitSafety()
}

// leaveFilmsToSnapshot takes a snapshot of /films, and waits until only the snapshot holds the data of these files.
func (h *homeFixture) leaveFilmsToSnapshot(truncated, removed string) {
	h.mustSetLayout("/films", "trash=off")
	mustCtl(h.first, func(ctx context.Context, n *node.Node) (any, error) {
		return n.CreateSnapshot(ctx, "/films", "old", false)
	})
	h.Must(h.first.Use(func(d Mount) error {
		return cmp.Or(d.Truncate("/films/"+truncated, 0), d.Unlink("/films/"+removed))
	}))
	time.Sleep(30 * time.Second) // the orphan is deleted, and the history is pruned
	h.awaitSafety()
}

func (h *homeFixture) convertFilms() {
	mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
		return n.ConvertLayout(ctx, "/films")
	})
}

// awaitSafety waits until the drive is healthy and durable.
func (h *homeFixture) awaitSafety() {
	h.awaitHealth()
	h.Await("the drive is durable", func() error { return errUnless(isDurable(h.first, "/")) })
}

// requireUnsafe requires that the status and both kinds of waits see a fault, and that the status gives this reason.
func (h *homeFixture) requireUnsafe(reason string) {
	if s := mustStatus(h.first).Cluster; s.Health != admin.Degraded || !strings.Contains(s.Reason, reason) {
		h.Failf("the drive is %s (%s), want degraded (%s)", s.Health, s.Reason, reason)
	}
	for _, path := range []string{"/", "/films"} {
		if isDurable(h.first, path) {
			h.Failf("%s is durable", path)
		}
	}
}

// requireSafeOnceHealthy waits at most a minute for a healthy drive, which must be durable at once.
func (h *homeFixture) requireSafeOnceHealthy() {
	for end := time.Now().Add(time.Minute); h.first.Healthy() != nil; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			h.Failf("the drive stays %v", h.first.Healthy())
		}
	}
	if !isDurable(h.first, "/") || !isDurable(h.first, "/films") {
		h.Failf("the drive is healthy, but not durable")
	}
}

func TestFilesThatAwaitSaferStripesAreDegraded(t *testing.T) {
	runWithServers(t, 4, func(h *homeFixture) {
		h.saveFilms(2*miB, "a")

		h.mustSetLayout("/films", "ec=2+1")
		if err := h.first.Healthy(); err != nil || !isDurable(h.first, "/films") {
			h.Failf("replicas that are as safe as their stripes count as a fault: %v", err)
		}

		h.mustSetLayout("/films", "ec=2+2")
		h.requireUnsafe("")
		time.Sleep(5 * time.Second)
		h.requireUnsafe("dfsctl layout convert")
		if got := mustStatus(h.members[3]).LaggingFile; got != "/films/a" {
			h.Failf("the status of another peer names %q, want /films/a", got)
		}

		h.convertFilms()
		h.requireSafeOnceHealthy()
	})
}

func TestDataInSnapshotsFollowsAHigherReplicaCount(t *testing.T) {
	runWithServers(t, 3, func(h *homeFixture) {
		h.saveFilms(2*miB, "truncated", "removed")
		h.leaveFilmsToSnapshot("truncated", "removed")

		h.mustSetLayout("/films", "copies=3")
		h.requireUnsafe("")
		if isDurable(h.first, "/films/.snapshots/old/removed") {
			h.Failf("the file in the snapshot is durable")
		}

		h.requireSafeOnceHealthy()
		for _, m := range h.members {
			info := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.PeerInfo, error) {
				return n.PeerInfo(ctx, m.Name)
			})
			if info.HeldBytes != 4*miB {
				h.Failf("%s holds %d bytes, want both files", m.Name, info.HeldBytes)
			}
		}
	})
}

func TestDataInSnapshotsFollowsSaferStripes(t *testing.T) {
	testenv.NeedAll(t, "it waits for the leader's conversion")
	rng := newRandomSource(testenv.Seed(t))
	Run(t, func(home *Home) {
		home.Configure = func(cfg *node.Config) { cfg.StripeAfter = 2 * time.Minute }
		s := newScenario(home, rng, serverHardware, serverHardware, serverHardware, serverHardware)
		h := &homeFixture{s, s.members[0], map[string][]byte{}}
		h.saveFilms(2*miB, "truncated", "removed")
		h.leaveFilmsToSnapshot("truncated", "removed")

		h.mustSetLayout("/films", "ec=2+2")
		time.Sleep(5 * time.Second)
		h.requireUnsafe("in snapshots")

		time.Sleep(90 * time.Second)
		h.requireSafeOnceHealthy()
	})
}

func TestStatusNamesALaggingFileBeforeDataInSnapshots(t *testing.T) {
	runWithServers(t, 4, func(h *homeFixture) {
		h.saveFilms(2*miB, "live", "truncated", "removed")
		h.leaveFilmsToSnapshot("truncated", "removed")

		h.mustSetLayout("/films", "ec=2+2")
		time.Sleep(5 * time.Second)
		h.requireUnsafe("dfsctl layout convert")

		h.convertFilms()
		time.Sleep(10 * time.Second)
		h.requireUnsafe("in snapshots")
	})
}

// No conversion takes blocks of which clones share different parts.
func TestSkippedDataGetsReplicasInsteadOfStripes(t *testing.T) {
	runWithServers(t, 4, func(h *homeFixture) {
		h.saveFilms(2*miB, "a")
		h.Must(h.first.Use(func(d Mount) error {
			return cmp.Or(d.CopyFile("/films/a", "/films/part"), d.Truncate("/films/part", miB))
		}))
		h.awaitSafety()

		h.mustSetLayout("/films", "ec=2+2")
		h.requireUnsafe("")
		h.convertFilms()
		h.requireSafeOnceHealthy()
	})
}

func TestClonesInWeakStripesNameTheirRemedy(t *testing.T) {
	runWithServers(t, 3, func(h *homeFixture) {
		h.saveFilms(2*miB, "a")
		h.Must(h.first.Use(func(d Mount) error { return d.CopyFile("/films/a", "/films/clone") }))
		h.convertToStripes("/films")
		time.Sleep(10 * time.Second)

		h.mustSetLayout("/films", "copies=3")
		time.Sleep(10 * time.Second)
		h.requireUnsafe("cp --reflink=never")

		h.mustSetLayout("/films", "trash=off")
		for _, path := range []string{"/films/a", "/films/clone"} {
			h.Must(h.first.Use(func(d Mount) error { return d.Unlink(path) }))
			h.save(h.first, path, 2*miB)
		}
		h.awaitSafety()
	})
}

func TestLagCountsAsFarAsTheMembersCanProvide(t *testing.T) {
	runWithServers(t, 2, func(h *homeFixture) {
		h.saveFilms(2*miB, "a")

		h.mustSetLayout("/films", "ec=4+2")
		h.convertFilms()
		time.Sleep(5 * time.Second)
		if err := h.first.Healthy(); err != nil || !isDurable(h.first, "/films") {
			h.Failf("two replicas on two peers count as a fault: %v", err)
		}

		h.join(serverHardware)
		time.Sleep(10 * time.Second)
		h.convertFilms() // adds no replicas, which might fill the drive
		time.Sleep(10 * time.Second)
		h.requireUnsafe("dfsctl layout set DIR copies=3")

		h.mustSetLayout("/films", "copies=3")
		h.requireSafeOnceHealthy()
	})
}
