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

// runAlbumCase plays in a home whose servers are 60 % full of photos. It passes their scheduled snapshot.
func runAlbumCase(t *testing.T, servers int, keep string, play func(c *homeFixture, good admin.Snapshot)) {
	runWithServers(t, servers, func(c *homeFixture) {
		for i := range albumPhotos {
			c.save(c.first, fmt.Sprint("/", i), miB)
		}
		for _, m := range c.members {
			c.resize(m, 41*miB)
		}
		c.setSnapshotSchedule("/", keep)
		c.waitUntil("there is a snapshot", func() bool { return len(c.snapshots().Snapshots) == 1 })
		play(c, c.snapshots().Snapshots[0])
	})
}

func (c *homeFixture) resize(m *Machine, capacity int64) {
	m.Stop()
	m.Capacity = capacity
	m.Start()
	c.awaitHealth()
}

// overwritePhotos overwrites one photo a second, up to the first error.
func (c *homeFixture) overwritePhotos(from, to int) (err error) {
	for i := from; i < to && err == nil; i++ {
		err = c.first.Use(func(d Mount) error {
			return d.Edit(fmt.Sprint("/", i), func(f File) error { return cmp.Or(writeNewBytes(0, miB)(f), f.Sync()) })
		})
		time.Sleep(time.Second)
	}
	return err
}

// overwriteAroundSnapshot overwrites all photos. An hourly snapshot falls in the middle.
func (c *homeFixture) overwriteAroundSnapshot() error {
	c.Must(c.overwritePhotos(0, 8))
	c.restartAnHourLater()
	c.waitUntil("there is another snapshot", func() bool { return len(c.snapshots().Snapshots) == 2 })
	return c.overwritePhotos(8, albumPhotos)
}

// countAlerts returns the number of events of a kind that have all the parts.
func (c *homeFixture) countAlerts(kind string, parts ...string) (n int) {
	doc := mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.Events, error) { return n.Events(ctx, 0) })
	for _, e := range doc.Events {
		lacks := func(part string) bool { return !strings.Contains(e.Text, part) }
		if e.Kind == kind && e.Number != 0 && !slices.ContainsFunc(parts, lacks) {
			n++
		}
	}
	return n
}

func (c *homeFixture) removeSnapshot(s admin.Snapshot) {
	mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{s.Name}, false)
	})
}

func TestOverwritesDestroyNoScheduledSnapshot(t *testing.T) {
	runAlbumCase(t, 1, "hourly=24", func(c *homeFixture, good admin.Snapshot) {
		if err := c.overwriteAroundSnapshot(); !errors.Is(err, fault.NoSpace) {
			c.Failf("the overwrites end with %v, and leave %+v", err, c.snapshots().Snapshots)
		}

		originals := map[string][]byte{}
		for path, data := range c.saved {
			originals[string(good.At)+path] = data
		}
		c.saved = originals
		c.checkSaved(c.first)

		s, err := c.first.Status()
		if n := c.countAlerts("drive nearly full", "dfsctl snapshot remove"); n != 1 ||
			!strings.Contains(s.Cluster.Note, "dfsctl snapshot remove") {
			c.Failf("%d alerts, and the note %q (%v)", n, s.Cluster.Note, err)
		}

		c.removeSnapshot(good)
		c.Await("there is room again", func() error { return c.overwritePhotos(albumPhotos-1, albumPhotos) })
	})
}

func (c *homeFixture) dryRunSnapshotRemoval(snapshot string) admin.SnapshotsDeleted {
	return mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{snapshot}, true)
	})
}

func TestDryRunPromisesNoBytesThatACloneKeeps(t *testing.T) {
	runWithServers(t, 1, func(c *homeFixture) {
		c.save(c.first, "/0", 2*miB)
		c.save(c.first, "/1", 2*miB)

		c.Must(c.first.Use(func(d Mount) error { return d.CopyFile("/0", "/clone") }))
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (any, error) {
			return n.CreateSnapshot(ctx, "/", "s", false)
		})

		c.Must(c.overwritePhotos(0, 2))
		if freed := *c.dryRunSnapshotRemoval("s").FreedBytes; freed != miB {
			c.Failf("the dry run promises %d bytes", freed)
		}
	})
}

func TestAdviceForAFullDriveMakesRoom(t *testing.T) {
	runAlbumCase(t, 1, "daily=7", func(c *homeFixture, only admin.Snapshot) {
		isFull := func() bool {
			s, err := c.first.Status()
			c.Must(err)
			return s.Cluster.Full
		}

		c.Must(errUnless(!isFull()))
		c.Must(c.overwritePhotos(0, 3))
		c.resize(c.first, 26*miB)
		for i := 10; i < albumPhotos; i++ {
			c.Must(c.first.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/", i)) }))
		}
		time.Sleep(10 * time.Second)
		c.Must(errUnless(isFull()))

		dry := c.dryRunSnapshotRemoval(only.Name)
		if *dry.FreedBytes != 13*miB || dry.TrashBytes != 10*miB {
			c.Failf("the dry run promises %d bytes, %d of them in the trash", *dry.FreedBytes, dry.TrashBytes)
		}

		c.removeSnapshot(only)
		c.waitUntil("the drive has room", func() bool { return !isFull() })
		c.Await("a write works", func() error { return c.overwritePhotos(3, 4) })
		if left := c.snapshots().Snapshots; len(left) > 0 {
			c.Failf("the schedule has replaced the snapshot: %+v", left)
		}
	})
}

func TestWhenFullDeleteEvictsScheduledSnapshots(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 1, "hourly=24,when-full=delete", func(c *homeFixture, good admin.Snapshot) {
		c.Must(c.overwriteAroundSnapshot())
		if l := c.snapshots(); l.Snapshots[0].ID == good.ID || l.Schedules[0].Keep != "hourly=24,when-full=delete" {
			c.Failf("%+v", l)
		}
	})
}

func TestScheduleRotatesOnFullDisks(t *testing.T) {
	runAlbumCase(t, 1, "hourly=1", func(c *homeFixture, first admin.Snapshot) {
		c.Must(c.overwritePhotos(0, 4))
		c.first.Stop()
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour - 30*time.Second)))
		c.first.Start()
		c.awaitHealth()

		defer c.first.disks.Fill(c.first.SystemDisk().dir, 120*miB)()
		c.waitUntil("the next snapshot has replaced the first", func() bool {
			return c.snapshots().Snapshots[0].ID != first.ID
		})
		if n := c.countAlerts("no room", "metadata", "dfsctl snapshot remove"); n != 1 {
			c.Failf("%d alerts", n)
		}
	})
}

func TestDrainWithoutRoomAlertsAndKeepsSnapshots(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 2, "hourly=24", func(c *homeFixture, good admin.Snapshot) {
		c.Must(c.overwritePhotos(0, 8))
		c.restartAnHourLater()

		small := serverHardware
		small.Capacity = 30 * miB
		c.join(small)
		c.awaitHealth()
		if c.countAlerts("no room")+c.countAlerts("drive nearly full") > 0 {
			c.Failf("an alert has come too early")
		}

		old := c.members[1]
		mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.Drain, error) {
			return n.DrainPeer(ctx, admin.Drain{Peer: old.Name})
		})
		time.Sleep(5 * time.Second)
		if n := c.countAlerts("no room", "drain", "dfsctl snapshot remove"); n != 1 {
			c.Failf("%d alerts", n)
		}

		time.Sleep(20 * time.Second)
		c.removeSnapshot(good)
		c.waitUntil("the drain ends", func() bool { return peerStatus(c.first, old).StoredBytes == 0 })
	})
}
