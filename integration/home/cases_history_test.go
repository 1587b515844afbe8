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
func runAlbumCase(t *testing.T, servers int, keep string, play func(c *farCase, good admin.Snapshot)) {
	runFarCase(t, servers, func(c *farCase) {
		for i := range albumPhotos {
			c.save(c.a, fmt.Sprint("/", i), miB)
		}
		for _, m := range c.members {
			c.resize(m, 41*miB)
		}
		c.schedule("/", keep)
		c.until("there is a snapshot", func() bool { return len(c.snapshots().Snapshots) == 1 })
		play(c, c.snapshots().Snapshots[0])
	})
}

func (c *farCase) resize(m *Machine, capacity int64) {
	m.Stop()
	m.Capacity = capacity
	m.Start()
	c.awaitHealth()
}

// spoil overwrites one photo a second, up to the first error.
func (c *farCase) spoil(from, to int) (err error) {
	for i := from; i < to && err == nil; i++ {
		err = c.a.Use(func(d Mount) error {
			return d.Edit(fmt.Sprint("/", i), func(f File) error { return cmp.Or(writes(0, miB)(f), f.Sync()) })
		})
		time.Sleep(time.Second)
	}
	return err
}

// spoilAroundSnapshot overwrites all photos. An hourly snapshot falls in the middle.
func (c *farCase) spoilAroundSnapshot() error {
	c.Must(c.spoil(0, 8))
	c.anHourLater()
	c.until("there is another snapshot", func() bool { return len(c.snapshots().Snapshots) == 2 })
	return c.spoil(8, albumPhotos)
}

// alerts returns the number of events of a kind that have all the parts.
func (c *farCase) alerts(kind string, parts ...string) (n int) {
	doc := ask(c.a, func(ctx context.Context, n *node.Node) (admin.Events, error) { return n.Events(ctx, 0) })
	for _, e := range doc.Events {
		lacks := func(part string) bool { return !strings.Contains(e.Text, part) }
		if e.Kind == kind && e.Number != 0 && !slices.ContainsFunc(parts, lacks) {
			n++
		}
	}
	return n
}

func (c *farCase) removeSnapshot(s admin.Snapshot) {
	ask(c.a, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{s.Name}, false)
	})
}

func TestOverwritesDestroyNoScheduledSnapshot(t *testing.T) {
	runAlbumCase(t, 1, "hourly=24", func(c *farCase, good admin.Snapshot) {
		if err := c.spoilAroundSnapshot(); !errors.Is(err, fault.NoSpace) {
			c.Failf("the overwrites end with %v, and leave %+v", err, c.snapshots().Snapshots)
		}

		originals := map[string][]byte{}
		for path, data := range c.saved {
			originals[string(good.At)+path] = data
		}
		c.saved = originals
		c.checkSaved(c.a)

		s, err := c.a.Status()
		if n := c.alerts("drive nearly full", "dfsctl snapshot remove"); n != 1 ||
			!strings.Contains(s.Cluster.Note, "dfsctl snapshot remove") {
			c.Failf("%d alerts, and the note %q (%v)", n, s.Cluster.Note, err)
		}

		c.removeSnapshot(good)
		c.Await("there is room again", func() error { return c.spoil(albumPhotos-1, albumPhotos) })
	})
}

func (c *farCase) dryRun(snapshot string) admin.SnapshotsDeleted {
	return ask(c.a, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, "/", []string{snapshot}, true)
	})
}

func TestDryRunPromisesNoBytesThatACloneKeeps(t *testing.T) {
	runFarCase(t, 1, func(c *farCase) {
		c.save(c.a, "/0", 2*miB)
		c.save(c.a, "/1", 2*miB)
		c.Must(c.a.Use(func(d Mount) error { return d.CopyFile("/0", "/clone") }))
		ask(c.a, func(ctx context.Context, n *node.Node) (any, error) { return n.CreateSnapshot(ctx, "/", "s", false) })
		c.Must(c.spoil(0, 2))
		if freed := *c.dryRun("s").FreedBytes; freed != miB {
			c.Failf("the dry run promises %d bytes", freed)
		}
	})
}

func TestAdviceForAFullDriveMakesRoom(t *testing.T) {
	runAlbumCase(t, 1, "daily=7", func(c *farCase, only admin.Snapshot) {
		isFull := func() bool {
			s, err := c.a.Status()
			c.Must(err)
			return s.Cluster.Full
		}

		c.Must(unless(!isFull()))
		c.Must(c.spoil(0, 3))
		c.resize(c.a, 26*miB)
		for i := 10; i < albumPhotos; i++ {
			c.Must(c.a.Use(func(d Mount) error { return d.Unlink(fmt.Sprint("/", i)) }))
		}
		time.Sleep(10 * time.Second)
		c.Must(unless(isFull()))

		dry := c.dryRun(only.Name)
		if *dry.FreedBytes != 13*miB || dry.TrashBytes != 10*miB {
			c.Failf("the dry run promises %d bytes, %d of them in the trash", *dry.FreedBytes, dry.TrashBytes)
		}

		c.removeSnapshot(only)
		c.until("the drive has room", func() bool { return !isFull() })
		c.Await("a write works", func() error { return c.spoil(3, 4) })
		if left := c.snapshots().Snapshots; len(left) > 0 {
			c.Failf("the schedule has replaced the snapshot: %+v", left)
		}
	})
}

func TestScheduleMayLetItsSnapshotsGiveWay(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 1, "hourly=24,when-full=delete", func(c *farCase, good admin.Snapshot) {
		c.Must(c.spoilAroundSnapshot())
		if l := c.snapshots(); l.Snapshots[0].ID == good.ID || l.Schedules[0].Keep != "hourly=24,when-full=delete" {
			c.Failf("%+v", l)
		}
	})
}

func TestScheduleRotatesOnFullDisks(t *testing.T) {
	runAlbumCase(t, 1, "hourly=1", func(c *farCase, first admin.Snapshot) {
		c.Must(c.spoil(0, 4))
		c.a.Stop()
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour - 30*time.Second)))
		c.a.Start()
		c.awaitHealth()

		defer c.a.disks.Fill(c.a.SystemDisk().dir, 120*miB)()
		c.until("the next snapshot has replaced the first", func() bool {
			return c.snapshots().Snapshots[0].ID != first.ID
		})
		if n := c.alerts("no room", "metadata", "dfsctl snapshot remove"); n != 1 {
			c.Failf("%d alerts", n)
		}
	})
}

func TestDrainWithoutRoomAlertsAndKeepsSnapshots(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runAlbumCase(t, 2, "hourly=24", func(c *farCase, good admin.Snapshot) {
		c.Must(c.spoil(0, 8))
		c.anHourLater()

		small := server
		small.Capacity = 30 * miB
		c.join(small)
		c.awaitHealth()
		if c.alerts("no room")+c.alerts("drive nearly full") > 0 {
			c.Failf("an alert has come too early")
		}

		old := c.members[1]
		ask(c.a, func(ctx context.Context, n *node.Node) (admin.Drain, error) {
			return n.DrainPeer(ctx, admin.Drain{Peer: old.Name})
		})
		time.Sleep(5 * time.Second)
		if n := c.alerts("no room", "drain", "dfsctl snapshot remove"); n != 1 {
			c.Failf("%d alerts", n)
		}

		time.Sleep(20 * time.Second)
		c.removeSnapshot(good)
		c.until("the drain ends", func() bool { return peerStatus(c.a, old).StoredBytes == 0 })
	})
}
