//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/check"
	"dfs/fs/meta"
	"dfs/net/caps"
	"dfs/net/testenv"
)

func setLayoutOn(m *Machine, dir, layout string) error {
	return m.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.SetLayout(ctx, dir, layout)
		return err
	})
}

// With tiny caps the damage fills many batches and reports. The result is the same.
func TestFsckReportsEveryDamagedFile(t *testing.T) {
	Run(t, func(h *Home) {
		const files, blocks = 8, 25
		m := h.Add(Hardware{Capacity: roomyCapacity / 16, Disk: roomyCapacity, Link: serverHardware.Link}, nil)
		s := &scenario{Home: h, rng: newRandomSource(1), members: []*Machine{m}}
		h.Must(setLayoutOn(m, "/", "unit=512"))
		path := func(i int) string { return fmt.Sprintf("/%d/f", i) }
		h.Must(m.Use(func(d Mount) (err error) {
			for i := 0; i < files && err == nil; i++ {
				err = cmp.Or(d.Mkdir(fmt.Sprint("/", i)), d.SaveFile(path(i), s.rng.bytes(blocks*blockstore.Size)))
			}
			return err
		}))

		m.UnplugDisk()
		time.Sleep(noticedWithin)
		want := map[string]int{}
		for i := range files {
			for _, e := range extentsOf(m, path(i)) {
				if e.Replicas[0].State != check.OK {
					want[path(i)]++
				}
			}
		}

		h.Must(errUnless(len(want) > 2)) // by chance, the first disk takes one file in seventeen
		h.Must(m.Use(func(d Mount) error { return cmp.Or(d.Unlink(path(0)), d.Unlink(path(1)), d.SyncDir("/1")) }))

		for _, tiny := range []bool{false, true} {
			var all admin.Fsck
			var last admin.FsckPart
			h.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
				return n.FsckParts(ctx, "/", false, func(p admin.FsckPart) error {
					last = p
					all.Add(p, files)
					return nil
				})
			}))

			got := map[string]int{}
			for _, f := range all.Damaged {
				got[f.Path] = len(f.Ranges)
			}
			if int(all.DamagedFiles) != len(want) || all.More || all.Extents != files*blocks ||
				!reflect.DeepEqual(got, want) {
				t.Errorf("%d files, %d extents: %v, want %v", all.DamagedFiles, all.Extents, got, want)
			}
			if last.Checked != all.Bytes || (tiny && len(last.Damaged) > 1) {
				t.Errorf("the last part has %d files, at %d of %d bytes", len(last.Damaged), last.Checked, all.Bytes)
			}
			caps.Shrink(t)
		}
	})
}

// scanAndWalk returns whether the drive is durable, and fails if the scan and the walk disagree about one view.
func scanAndWalk(m *Machine) bool {
	return mustCtl(m, func(ctx context.Context, n *node.Node) (bool, error) {
		in := n.FileAdminService
		c := check.Checker{Store: in.Store, Roster: in.Roster, Upkeep: in.Upkeep, Logs: in.Logs}
		mounts := check.UnflushedChangeProbes{
			Unflushed:   in.FS.Unflushed,
			Current:     func(i meta.Inode) bool { return i.DelegatedTo == in.Session.ID.Load() },
			RecallBelow: func(context.Context, meta.Inode) error { return nil },
		}
		v := in.Store.FullView(0)
		defer v.Close()
		root, err := v.Stat(meta.Root)
		before, err1 := c.DurableByWalk(ctx, v, root, mounts)
		scan, err2 := c.Durable(ctx, v, root, mounts)
		after, err3 := c.DurableByWalk(ctx, v, root, mounts) // the peers go on meanwhile
		if scan != before && scan != after {
			err = fmt.Errorf("the scan says %v, unlike the walk", scan)
		}
		return scan, cmp.Or(err, err1, err2, err3)
	})
}

// One file at a time asks for more copies than there are peers, and takes a random way out of the drive.
func TestDurableScanAgreesWithWalk(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 2, func(c *homeFixture) {
		use := func(program func(Mount) error) { c.Must(c.first.Use(program)) }
		use(func(d Mount) (err error) {
			for i := 0; i < 250 && err == nil; i++ { // the further files lie around the end of a page of the scan
				err = d.SaveFile(fmt.Sprint("/", i), c.rng.bytes(pick(c.rng, 0, 100, kiB)))
			}
			return err
		})

		answers := map[bool]int{}
		compare := func() {
			time.Sleep(pick(c.rng, 0, 0, 3*time.Second))
			answers[scanAndWalk(pick(c.rng, c.members...))]++
		}

		for range testenv.ByTier(30, 60, 300) {
			dir := c.newName("/d")
			f := dir + "/f"
			snapshot := pick(c.rng, true, false)
			use(func(d Mount) error { return d.Mkdir(dir) })
			c.Must(setLayoutOn(c.first, dir, pick(c.rng, "copies=1", "copies=2", "copies=3", "copies=3")))
			use(func(d Mount) error { return d.SaveFile(f, c.rng.bytes(pick(c.rng, 0, 100, kiB, 40*kiB))) })
			compare()

			c.Must(setLayoutOn(c.first, dir, pick(c.rng, "copies=2", "copies=3")))
			compare()
			if snapshot {
				mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
					return n.CreateSnapshot(ctx, dir, "s", false)
				})
			}

			use(func(d Mount) error { return d.Truncate(f, pick(c.rng, 0, 600, miB)) })
			compare()
			use(func(d Mount) error { return cmp.Or(d.Unlink(f), d.SyncDir(dir)) })
			compare()
			emptyTrash(c.first, dir)
			compare()

			if snapshot {
				mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
					return n.DeleteSnapshots(ctx, dir, []string{"s"}, false)
				})
			}
			c.Await("the drive is durable", func() error { return errUnless(scanAndWalk(c.first)) })
		}

		t.Log(answers)
		if answers[true] == 0 || answers[false] == 0 {
			t.Fail()
		}
	})
}

func TestDurableCountsNoCopyOnAnAbsentDisk(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		b := c.join(extraDiskServer)
		c.awaitHealth()
		c.Must(setLayoutOn(c.first, "/", "unit=512"))
		c.Must(c.first.Use(func(d Mount) error { return d.SaveFile("/f", c.rng.bytes(40*kiB)) }))
		c.Await("the drive is durable", func() error { return errUnless(scanAndWalk(c.first)) })

		plugIn := b.UnplugDisk()
		time.Sleep(noticedWithin)
		if scanAndWalk(c.first) || scanAndWalk(b) {
			c.Failf("the drive is durable without the disk")
		}

		plugIn()
		c.Await("the drive is durable again", func() error { return errUnless(scanAndWalk(c.first)) })
	})
}

func TestDurableScanAccountsForStripesAndAbsentPeers(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 3, func(c *homeFixture) {
		c.Must(c.first.Use(func(d Mount) error { return d.SaveFile("/film", c.rng.bytes(miB)) }))
		c.convertToStripes("/")
		c.Await("the stripes are durable", func() error {
			return errUnless(len(extentsOf(c.first, "/film")[0].Replicas) == 3 && scanAndWalk(c.first))
		})

		for i, m := range c.members[1:] {
			m.Crash()
			time.Sleep(noticedWithin)
			if scanAndWalk(c.first) != (i == 0) {
				c.Failf("a wrong answer without %d peers", i+1)
			}
		}
	})
}
