//go:build linux

package home

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/caps"
	"dfs/net/testenv"
)

// TestRandomHomesReachEveryCap plays random events between those that overflow all queues and tables.
func TestRandomHomesReachEveryCap(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	for i := range testenv.ByTier(1, 1, 10) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			caps.Shrink(t)
			Run(t, func(h *Home) {
				h.Configure = func(cfg *node.Config) {
					cfg.BalanceAfter = 20 * time.Second
					cfg.SweepEvery = time.Minute
				}

				hw := plainServer
				hw.Capacity = 8 * miB
				hw.Disk = roomyCapacity
				s := newScenario(h, rng, hw, hw)

				s.runEvent(openingEvents[0])
				for _, e := range capOverflowEvents {
					s.runEvent(e)
				}
				for range 2 {
					s.runEvent(s.drawEvent(regexp.MustCompile(*eventFilter)))
				}
				s.checkAllIsFreed()
			})

			for name, reached := range caps.Reached() {
				if !reached {
					t.Errorf("no event reaches the cap %q", name)
				}
			}
		})
	}
}

var capOverflowEvents = []scenarioEvent{
	{"a full disk goes and returns", always, unplugAndReturnFullDisk}, // first, while new copies mostly go to that disk
	{"the drive fills over a large trash", always, fillOverTrash},
	{"many files expire", always, expireManyFiles},
	{"many clones move", always, moveManyClones},
	{"many files rot", always, corruptManyFiles},
}

// saveMany fills a new directory with equal files.
func (s *scenario) saveMany(layout string, files int, data []byte) (dir string, paths []string) {
	dir = s.newName("/many")
	s.Must(s.members[0].Use(func(d Mount) error { return d.Mkdir(dir) }))
	s.mustSetLayout(dir, layout)
	for i := range files {
		paths = append(paths, s.newName(dir+"/"))
		s.Must(s.members[0].Use(func(d Mount) error { return d.SaveFile(paths[i], data) }))
	}
	s.awaitHealth()
	return dir, paths
}

func (s *scenario) checkMany(dir string, files int, data []byte) {
	seen, err := readDirFiles(s.randomMember(), dir)
	s.Must(err)
	s.Must(errUnless(len(seen) == files))
	for name, f := range seen {
		if !bytes.Equal(f.data, data) {
			s.Failf("%s/%s has other bytes", dir, name)
		}
	}
}

// fillOverTrash evicts the trash in many batches, while earlier deletions are still under way. Whether
// two batches overlap depends on the disks that random IDs choose, so it may take several tries.
func fillOverTrash(s *scenario) {
	for range 5 {
		fillOverTrashOnce(s)
		if caps.Reached()["unconfirmed deletions in memory"] {
			return
		}
		s.settleAndCheck()
	}
}

func fillOverTrashOnce(s *scenario) {
	dir := s.newName("/removed")
	s.trouble.begin()
	s.saveUntilFull(dir, s.rng.bytes(miB))
	s.Must(s.fastestServer().Use(func(d Mount) error { return removeBelow(d, dir) }))
	endSlowness := s.members[1].ExtraDisk().SlowDown(3 * time.Second) // longer than the pause between two batches
	fillUntilFull(s)
	endSlowness()
	s.discardDir(dir)
}

// saveOnExtraDisk saves a file in many pieces, and returns its new directory. The pieces share one extent, whose
// random ID chooses the disk. So it tries again until the first member has them on its extra disk.
func (s *scenario) saveOnExtraDisk(data []byte) (dir string) {
	storedBytes := func() int64 {
		status, err := s.members[0].Status()
		s.Must(err)
		return status.Self.Disks[1].StoredBytes
	}

	for range 20 {
		before := storedBytes()
		dir, _ = s.saveMany("unit=512", 1, data)
		if storedBytes()-before >= int64(len(data)) {
			return dir
		}
		s.discardDir(dir)
	}
	s.Failf("no file goes to the further disk")
	return ""
}

func unplugAndReturnFullDisk(s *scenario) {
	data := s.rng.bytes(40 * kiB)
	kept := s.saveOnExtraDisk(data)
	removed := s.saveOnExtraDisk(data)

	s.trouble.begin()
	s.members[1].Stop()
	plugIn := s.members[0].UnplugDisk()
	time.Sleep(15 * time.Second)

	s.members[1].Start()
	s.Await("the second server is back", s.members[1].Ready)
	s.discardDir(removed)
	time.Sleep(11 * time.Minute) // beyond the grace time

	plugIn()
	s.awaitHealth()
	s.checkMany(kept, 1, data)
	s.discardDir(kept)
}

func expireManyFiles(s *scenario) {
	dir, _ := s.saveMany("copies=2", 12, s.rng.bytes(40*kiB))
	s.Must(s.randomMember().Use(func(d Mount) error { return removeBelow(d, dir) }))
	s.fsck()

	s.trouble.begin()
	for _, m := range s.members {
		m.Stop()
	}
	time.Sleep(60 * 24 * time.Hour)
	for _, m := range s.members {
		m.Start()
	}

	s.awaitHealth()
	time.Sleep(11 * time.Minute) // the ten minutes of short-lived files count only while the drive runs
	remaining := mustCtl(s.fastestServer(), func(ctx context.Context, n *node.Node) (admin.TrashList, error) {
		return n.ListTrash(ctx, admin.TrashAsk{Path: admin.Path(dir)})
	})
	if len(remaining.Entries) > 0 {
		s.Failf("these entries have not expired: %+v", remaining.Entries)
	}
	s.discardDir(dir)
}

func moveManyClones(s *scenario) {
	data := s.rng.bytes(miB + kiB) // a smaller copy shares no blocks
	dir, paths := s.saveMany("copies=2", 10, data)
	for _, path := range paths {
		s.Must(s.members[0].Use(func(d Mount) error { return d.CopyFile(path, s.newName(dir+"/z")) }))
	}

	s.members = append(s.members, s.Add(plainServer, s.members[0]))
	s.Await("the new server has its share", func() error {
		status, err := s.members[2].Status()
		return errUnless(err == nil && status.Self.Disks[0].StoredBytes > 5*miB)
	})

	time.Sleep(2 * time.Minute) // a request passes over clones whose names are still following a move
	s.convertToStripes(dir)
	for _, path := range paths {
		s.Await(path+" is in a stripe", func() error {
			return errUnless(len(extentsOf(s.members[0], path)[0].Replicas) == 3)
		})
	}
	s.checkMany(dir, 2*len(paths), data)
	s.discardDir(dir)
}

// corruptManyFiles loses more files than any table holds. Their holder must still be able to leave.
func corruptManyFiles(s *scenario) {
	dir, paths := s.saveMany("copies=3", 6, s.rng.bytes(40*kiB))

	for _, path := range paths {
		id := extentsOf(s.members[0], path)[0].ID
		for _, m := range s.members {
			s.Must(errUnless(m.CorruptExtent(id)))
		}
		s.Must(errUnless(s.members[1].Use(func(d Mount) error { _, err := d.ReadFile(path); return err }) != nil))
	}

	if damaged := s.fsck().Damaged; len(damaged) != len(paths) {
		s.Failf("fsck names %+v", damaged)
	}

	s.leaveCluster(s.members[2])
	s.discardDir(dir)
}
