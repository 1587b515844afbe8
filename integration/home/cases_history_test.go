//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const albumPhotos = 20

// runAlbumCase runs test in a home whose servers are 60 % full of photos. It passes their scheduled snapshot.
func runAlbumCase(t *testing.T, servers int, keep string, test func(h *homeFixture, snapshot admin.Snapshot)) {
	runWithServers(t, servers, func(h *homeFixture) {
		for i := range albumPhotos {
			h.save(h.first, fmt.Sprint("/", i), miB)
		}
		for _, m := range h.members {
			h.resize(m, 41*miB)
		}
		h.setSnapshotSchedule("/", keep)
		h.waitUntil("there is a snapshot", func() bool { return len(h.snapshots().Snapshots) == 1 })
		test(h, h.snapshots().Snapshots[0])
	})
}

func (h *homeFixture) resize(m *Machine, capacity int64) {
	m.Stop()
	m.Capacity = capacity
	m.Start()
	h.awaitHealth()
}

// overwritePhotos overwrites one photo a second, up to the first error.
func (h *homeFixture) overwritePhotos(from, to int) (err error) {
	for i := from; i < to && err == nil; i++ {
		err = h.first.Use(func(d Mount) error {
			return d.Edit(fmt.Sprint("/", i), func(f File) error { return cmp.Or(writeNewBytes(0, miB)(f), f.Sync()) })
		})
		time.Sleep(time.Second)
	}
	return err
}

// overwriteAroundSnapshot overwrites all photos. An hourly snapshot falls in the middle.
func (h *homeFixture) overwriteAroundSnapshot() error {
	h.Must(h.overwritePhotos(0, 8))
	h.restartAnHourLater()
	h.waitUntil("there is another snapshot", func() bool { return len(h.snapshots().Snapshots) == 2 })
	return h.overwritePhotos(8, albumPhotos)
}

// countAlerts returns the number of events of a kind that have all the parts.
func (h *homeFixture) countAlerts(kind string, parts ...string) (n int) {
	eventLog := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Events, error) {
		return n.Events(ctx, 0)
	})
	for _, e := range eventLog.Events {
		lacks := func(part string) bool { return !strings.Contains(e.Text, part) }
		if e.Kind == kind && e.Number != 0 && !slices.ContainsFunc(parts, lacks) {
			n++
		}
	}
	return n
}

func (h *homeFixture) removeSnapshot(s admin.Snapshot) {
	mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{s.Name}, false)
	})
}

func TestOverwritesDestroyNoScheduledSnapshot(t *testing.T) {
	runAlbumCase(t, 1, "hourly=24", func(h *homeFixture, snapshot admin.Snapshot) {
		if err := h.overwriteAroundSnapshot(); !errors.Is(err, fault.NoSpace) {
			h.Failf("the overwrites end with %v, and leave %+v", err, h.snapshots().Snapshots)
		}

		originals := map[string][]byte{}
		for path, data := range h.saved {
			originals[string(snapshot.At)+path] = data
		}
		h.saved = originals
		h.checkSaved(h.first)

		s, err := h.first.Status()
		if n := h.countAlerts("drive nearly full", "dfsctl snapshot remove"); n != 1 ||
			!strings.Contains(s.Cluster.Note, "dfsctl snapshot remove") {
			h.Failf("%d alerts, and the note %q (%v)", n, s.Cluster.Note, err)
		}

		h.removeSnapshot(snapshot)
		h.Await("there is room again", func() error { return h.overwritePhotos(albumPhotos-1, albumPhotos) })
	})
}

func (h *homeFixture) dryRunSnapshotRemoval(snapshot string) admin.SnapshotsDeleted {
	return mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{snapshot}, true)
	})
}

func TestDryRunPromisesNoBytesThatACloneKeeps(t *testing.T) {
	runWithServers(t, 1, func(h *homeFixture) {
		h.save(h.first, "/0", 2*miB)
		h.save(h.first, "/1", 2*miB)

		h.Must(h.first.Use(func(d Mount) error { return d.CopyFile("/0", "/clone") }))
		mustCtl(h.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.CreateSnapshot(ctx, "/", "s", false)
		})

		h.Must(h.overwritePhotos(0, 2))
		if freed := *h.dryRunSnapshotRemoval("s").FreedBytes; freed != miB {
			h.Failf("the dry run promises %d bytes", freed)
		}
	})
}

func TestAdviceForAFullDriveMakesRoom(t *testing.T) {
	runAlbumCase(t, 1, "daily=7", func(h *homeFixture, snapshot admin.Snapshot) {
		isFull := func() bool {
			s, err := h.first.Status()
			h.Must(err)
			return s.Cluster.Full
		}

		h.Must(errUnless(!isFull()))
		h.Must(h.overwritePhotos(0, 3))
		h.resize(h.first, 26*miB)
		for i := 10; i < albumPhotos; i++ {
			h.Must(h.first.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/", i)) }))
		}
		time.Sleep(10 * time.Second)
		h.Must(errUnless(isFull()))

		dryRun := h.dryRunSnapshotRemoval(snapshot.Name)
		if *dryRun.FreedBytes != 13*miB || dryRun.TrashBytes != 10*miB {
			h.Failf("the dry run promises %d bytes, %d of them in the trash", *dryRun.FreedBytes, dryRun.TrashBytes)
		}

		h.removeSnapshot(snapshot)
		h.waitUntil("the drive has room", func() bool { return !isFull() })
		h.Await("a write works", func() error { return h.overwritePhotos(3, 4) })
		if remaining := h.snapshots().Snapshots; len(remaining) > 0 {
			h.Failf("the schedule has replaced the snapshot: %+v", remaining)
		}
	})
}

func TestWhenFullDeleteEvictsScheduledSnapshots(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 1, "hourly=24,when-full=delete", func(h *homeFixture, oldest admin.Snapshot) {
		h.Must(h.overwriteAroundSnapshot())
		if list := h.snapshots(); list.Snapshots[0].ID == oldest.ID ||
			list.Schedules[0].Keep != "hourly=24,when-full=delete" {
			h.Failf("%+v", list)
		}
	})
}

func TestScheduleRotatesOnFullDisks(t *testing.T) {
	runAlbumCase(t, 1, "hourly=1", func(h *homeFixture, first admin.Snapshot) {
		h.Must(h.overwritePhotos(0, 4))
		h.first.Stop()
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour - 30*time.Second)))
		h.first.Start()
		h.awaitHealth()

		defer h.first.disks.Fill(h.first.SystemDisk().dir, 120*miB)()
		h.waitUntil("the next snapshot has replaced the first", func() bool {
			return h.snapshots().Snapshots[0].ID != first.ID
		})
		if n := h.countAlerts("no room", "metadata", "dfsctl snapshot remove"); n != 1 {
			h.Failf("%d alerts", n)
		}
	})
}

func TestDrainWithoutRoomAlertsAndKeepsSnapshots(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 2, "hourly=24", func(h *homeFixture, snapshot admin.Snapshot) {
		h.Must(h.overwritePhotos(0, 8))
		h.restartAnHourLater()

		smallHardware := serverHardware
		smallHardware.Capacity = 30 * miB
		h.join(smallHardware)
		h.awaitHealth()
		if h.countAlerts("no room")+h.countAlerts("drive nearly full") > 0 {
			h.Failf("an alert has come too early")
		}

		drained := h.members[1]
		mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Drain, error) {
			return n.DrainPeer(ctx, admin.Drain{Peer: drained.Name})
		})
		time.Sleep(5 * time.Second)
		if n := h.countAlerts("no room", "drain", "dfsctl snapshot remove"); n != 1 {
			h.Failf("%d alerts", n)
		}

		time.Sleep(20 * time.Second)
		h.removeSnapshot(snapshot)
		h.waitUntil("the drain ends", func() bool { return peerStatus(h.first, drained).StoredBytes == 0 })
	})
}
