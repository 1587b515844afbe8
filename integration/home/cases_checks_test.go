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

		for _, tinyCaps := range []bool{false, true} {
			var report admin.Fsck
			var lastPart admin.FsckPart
			h.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
				return n.FsckParts(ctx, "/", false, func(p admin.FsckPart) error {
					lastPart = p
					report.Add(p, files)
					return nil
				})
			}))

			got := map[string]int{}
			for _, f := range report.Damaged {
				got[f.Path] = len(f.Ranges)
			}
			if int(report.DamagedFiles) != len(want) || report.More || report.Extents != files*blocks ||
				!reflect.DeepEqual(got, want) {
				t.Errorf("%d files, %d extents: %v, want %v", report.DamagedFiles, report.Extents, got, want)
			}
			if lastPart.Checked != report.Bytes || (tinyCaps && len(lastPart.Damaged) > 1) {
				t.Errorf("the last part has %d files, at %d of %d bytes",
					len(lastPart.Damaged), lastPart.Checked, report.Bytes)
			}
			caps.Shrink(t)
		}
	})
}

// isDurableByScanAndWalk reports whether the drive is durable. It fails if scan and walk disagree about one view.
func isDurableByScanAndWalk(m *Machine) bool {
	return mustCtl(m, func(ctx context.Context, n *node.Node) (bool, error) {
		service := n.FileAdminService
		checker := check.Checker{
			Store:  service.Store,
			Roster: service.Roster,
			Upkeep: service.Upkeep,
			Logs:   service.Logs,
		}
		mounts := check.UnflushedChangeProbes{
			Unflushed:   service.FS.Unflushed,
			Current:     func(i meta.Inode) bool { return i.DelegatedTo == service.Session.ID.Load() },
			RecallBelow: func(context.Context, meta.Inode) error { return nil },
		}
		v := service.Store.FullView(0)
		defer v.Close()
		root, err := v.Stat(meta.Root)
		before, beforeErr := checker.DurableByWalk(ctx, v, root, mounts)
		scan, scanErr := checker.Durable(ctx, v, root, mounts)
		after, afterErr := checker.DurableByWalk(ctx, v, root, mounts) // the peers go on meanwhile
		if scan != before && scan != after {
			err = fmt.Errorf("the scan says %v, unlike the walk", scan)
		}
		return scan, cmp.Or(err, beforeErr, scanErr, afterErr)
	})
}

// One file at a time asks for more copies than there are peers, and takes a random way out of the drive.
func TestDurableScanAgreesWithWalk(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 2, func(h *homeFixture) {
		runProgram := func(program func(Mount) error) { h.Must(h.first.Use(program)) }
		runProgram(func(d Mount) (err error) {
			for i := 0; i < 250 && err == nil; i++ { // the further files lie around the end of a page of the scan
				err = d.SaveFile(fmt.Sprint("/", i), h.rng.bytes(pick(h.rng, 0, 100, kiB)))
			}
			return err
		})

		answers := map[bool]int{}
		compare := func() {
			time.Sleep(pick(h.rng, 0, 0, 3*time.Second))
			answers[isDurableByScanAndWalk(pick(h.rng, h.members...))]++
		}

		for range testenv.ByTier(30, 60, 300) {
			dir := h.newName("/d")
			path := dir + "/f"
			withSnapshot := pick(h.rng, true, false)
			runProgram(func(d Mount) error { return d.Mkdir(dir) })
			h.Must(setLayoutOn(h.first, dir, pick(h.rng, "copies=1", "copies=2", "copies=3", "copies=3")))
			runProgram(func(d Mount) error { return d.SaveFile(path, h.rng.bytes(pick(h.rng, 0, 100, kiB, 40*kiB))) })
			compare()

			h.Must(setLayoutOn(h.first, dir, pick(h.rng, "copies=2", "copies=3")))
			compare()
			if withSnapshot {
				mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotTaken, error) {
					return n.CreateSnapshot(ctx, dir, "s", false)
				})
			}

			runProgram(func(d Mount) error { return d.Truncate(path, pick(h.rng, 0, 600, miB)) })
			compare()
			runProgram(func(d Mount) error { return cmp.Or(d.Unlink(path), d.SyncDir(dir)) })
			compare()
			emptyTrash(h.first, dir)
			compare()

			if withSnapshot {
				mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
					return n.DeleteSnapshots(ctx, dir, []string{"s"}, false)
				})
			}
			h.Await("the drive is durable", func() error { return errUnless(isDurableByScanAndWalk(h.first)) })
		}

		t.Log(answers)
		if answers[true] == 0 || answers[false] == 0 {
			t.Fail()
		}
	})
}

func TestDurableCountsNoCopyOnAnAbsentDisk(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		b := h.join(extraDiskServer)
		h.awaitHealth()
		h.Must(setLayoutOn(h.first, "/", "unit=512"))
		h.Must(h.first.Use(func(d Mount) error { return d.SaveFile("/f", h.rng.bytes(40*kiB)) }))
		h.Await("the drive is durable", func() error { return errUnless(isDurableByScanAndWalk(h.first)) })

		plugIn := b.UnplugDisk()
		time.Sleep(noticedWithin)
		if isDurableByScanAndWalk(h.first) || isDurableByScanAndWalk(b) {
			h.Failf("the drive is durable without the disk")
		}

		plugIn()
		h.Await("the drive is durable again", func() error { return errUnless(isDurableByScanAndWalk(h.first)) })
	})
}

func TestDurableScanAccountsForStripesAndAbsentPeers(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 3, func(h *homeFixture) {
		h.Must(h.first.Use(func(d Mount) error { return d.SaveFile("/film", h.rng.bytes(miB)) }))
		h.convertToStripes("/")
		h.Await("the stripes are durable", func() error {
			return errUnless(len(extentsOf(h.first, "/film")[0].Replicas) == 3 && isDurableByScanAndWalk(h.first))
		})

		for i, m := range h.members[1:] {
			m.Crash()
			time.Sleep(noticedWithin)
			if isDurableByScanAndWalk(h.first) != (i == 0) {
				h.Failf("a wrong answer without %d peers", i+1)
			}
		}
	})
}
