//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// A jobWorkload gives work to some background jobs. Random homes are too short for most of them.
type jobWorkload struct {
	name    string
	servers int // 0: one, with a drive of the first release
	jobs    []string
	run     func(*scenario)
}

var jobWorkloads = []jobWorkload{
	{"files are removed", 1, []string{"size of the trash", "trash", "orphans"}, expireAlbumFiles},
	{"snapshots come and go", 1, []string{"snapshots", "size of snapshots", "history"}, createAndDeleteSnapshots},
	{"the drive fills", 1, []string{"alerts about room"}, func(s *scenario) { scheduleSnapshots(s); fillUntilFull(s) }},
	{"a quota is set", 1, []string{"quotas", "alerts about quotas"}, setQuotaOnLargeTree},
	{"a file is patched", 1, []string{"fragmented windows", "defragmentation"}, fragmentFiles},
	{"a backup is forgotten", 2, []string{"overdue backups", "passwords of backups"}, letBackupBecomeOverdue},
	{"a server is lost", 2, []string{"missing copies", "logged extents", "progress of repair", "end of a repair"},
		loseServer},
	{"a server is added", 2, []string{"balancing"}, addServer},
	{"copies change", 3, []string{"moved files", "surplus copies"}, changeCopyCount},
	{"stripes change", 4, []string{"requested conversions", "conversion", "moved stripes"}, changeStripeLayout},
	{"stripes get safer", 4, []string{"lagging data"}, raiseStripeLayout},
	{"a far peer lags", 1, []string{"late copies", "age of late copies", "far states", "old bytes of far states"},
		addLaggingFarPeer},
	{"an old drive is encrypted", 0, []string{"backlinks", "encryption"}, encryptOldDrive},
}

// TestEachBackgroundJobDoesWork plays each workload until its jobs have worked. Then all checkers must pass.
func TestEachBackgroundJobDoesWork(t *testing.T) {
	testenv.NeedAll(t, "it plays a home for each chore")
	for _, c := range jobWorkloads {
		t.Run(c.name, func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				h.Configure = func(cfg *node.Config) { // idle hours would cost more than all scenarios
					cfg.StripeAfter = time.Minute
					cfg.SurplusAfter = 20 * time.Second
					cfg.BalanceAfter = 20 * time.Second
					cfg.RepairRate = 512 * kiB // a repair lasts long enough to be measured
					if c.servers == 0 {
						cfg.BeginOld = true
						cfg.Trash = 0
					}
				}

				s := newScenario(h, rng, slices.Repeat([]Hardware{plainServer}, max(1, c.servers))...)
				s.album = s.newGuest().newFolder()
				s.addToAlbum(12, 512*kiB)
				s.runEvent(scenarioEvent{c.name, always, func(s *scenario) { c.run(s); s.awaitJobWork(c.jobs...) }})
			})
		})
	}
}

// TestCrashAfterCloseReplaysJournaledFiles fails if the event no longer reaches the replay of files, or if that loses
// one.
func TestCrashAfterCloseReplaysJournaledFiles(t *testing.T) {
	rng := newRandomSource(testenv.Seed(t))
	Run(t, func(h *Home) {
		hw := plainServer
		hw.Capacity = vastCapacity
		s := newScenario(h, rng, hw, hw)
		s.album = s.newGuest().newFolder()

		s.runEvent(scenarioEvent{"a crash after a close", always, crashAfterClose})
		var history strings.Builder
		s.print(&history)
		if !regexp.MustCompile(`had journaled" ops=\d+ files=[1-9]`).MatchString(history.String()) {
			s.Failf("no file was replayed")
		}
	})
}

func TestEachBackgroundJobHasAWorkload(t *testing.T) {
	Run(t, func(h *Home) {
		work := newScenario(h, newRandomSource(0), plainServer).jobWork()
		for _, c := range jobWorkloads {
			for _, name := range c.jobs {
				if _, ok := work[name]; !ok {
					h.Failf("there is no job %q", name)
				}
				delete(work, name)
			}
		}
		if len(work) > 0 {
			h.Failf("these jobs work in no home; add them to jobWorkloads: %v", work)
		}
	})
}

// A plainServer is small, but has the 64 MiB of room that logged extents need beside its reserves and an album.
var plainServer = Hardware{Capacity: 99 * miB, Link: memnet.Link{Rate: 100 * mbit, Delay: time.Millisecond}}

// jobWork returns how much each job has worked in the present daemons.
func (s *scenario) jobWork() map[string]int64 {
	sum := map[string]int64{}
	for _, m := range s.members {
		for name, n := range m.daemon.Load().node.JobWork() {
			sum[name] += n
		}
	}
	return sum
}

func (s *scenario) awaitJobWork(jobs ...string) {
	for _, name := range jobs {
		s.Await("the job for "+name+" has worked", func() error { return errUnless(s.jobWork()[name] > 0) })
	}
}

func (s *scenario) editAlbum(change func(folderEditor) error) {
	s.Must(s.newGuest().editFolder(s.members[0], s.album, true, change))
}

func (s *scenario) addToAlbum(files, size int) {
	for range files {
		s.editAlbum(func(e folderEditor) error { return e.createWith(e.rng.bytes(size)) })
	}
}

func (s *scenario) mustSetLayout(dir, layout string) {
	s.Logf("layout set %s %s", dir, layout)
	mustCtl(s.members[0], func(ctx context.Context, n *node.Node) (admin.Layout, error) {
		return n.SetLayout(ctx, dir, layout)
	})
}

// moveAlbumBelow moves the album into a new directory with a layout.
func (s *scenario) moveAlbumBelow(layout string) {
	dir := s.newName("/safe")
	from := s.album.path
	s.album.path = dir + "/album"
	s.Must(s.members[0].Use(func(d Mount) error { return d.Mkdir(dir) }))
	s.mustSetLayout(dir, layout)
	s.Must(s.randomMember().Use(func(d Mount) error { return d.Rename(from, s.album.path, 0) }))
}

func expireAlbumFiles(s *scenario) {
	s.editAlbum(func(e folderEditor) error { return e.remove(e.files.names()[0]) })
	restartAllOvernight(s)
	s.awaitHealth()
	s.editAlbum(func(e folderEditor) error { return e.remove(e.files.names()[0]) })
}

func createAndDeleteSnapshots(s *scenario) {
	for _, name := range []string{"kept", "deleted"} {
		s.Must(s.newGuest().takeNamedSnapshot(s.randomMember(), s.album, name))
		s.editAlbum(func(e folderEditor) error { return e.overwrite(e.files.names()[0]) })
	}
	delete(s.album.snapshots, "deleted")
	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.SnapshotsDeleted, error) {
		return n.DeleteSnapshots(ctx, s.album.path, []string{"deleted"}, false)
	})
	scheduleSnapshots(s)
}

// setQuotaOnLargeTree limits a tree that is too large for one op. The quota is nearly full.
func setQuotaOnLargeTree(s *scenario) {
	s.Must(s.randomMember().Use(func(d Mount) error {
		err := d.Mkdir("/tree")
		for i := 0; i < 1500 && err == nil; i++ {
			err = d.Mkdir(s.newName("/tree/"))
		}
		return err
	}))
	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.DirQuotas, error) {
		return n.SetQuota(ctx, "/tree", admin.QuotaLimits{Files: new(int64(1600))})
	})
}

// fragmentFiles changes every other block of one file, and fewer of a second one, which only the leader's walk finds.
func fragmentFiles(s *scenario) {
	for _, patches := range []int{1500, 300} {
		s.editAlbum(func(e folderEditor) error {
			old := e.rng.bytes(patches * kiB)
			patched := bytes.Clone(old)
			for i := range patches {
				patched[i*kiB]++
			}
			path := e.addFileToModel(patched)
			return cmp.Or(e.drive.SaveFile(path, old), e.drive.Edit(path, func(f File) (err error) {
				for off := 0; off < len(patched) && err == nil; off += kiB {
					err = f.WriteAt(patched[off:off+512], off)
				}
				return err
			}))
		})
	}
}

func letBackupBecomeOverdue(s *scenario) {
	b := mustCtl(s.members[0], func(ctx context.Context, n *node.Node) (admin.Backup, error) {
		return n.SetBackup(ctx, admin.BackupPlan{Path: "/", Repository: "/usb", Every: time.Second})
	})
	s.awaitJobWork("overdue backups")
	s.Must(s.members[1].Ctl(func(ctx context.Context, n *node.Node) error { return n.RemoveBackup(ctx, b.ID) }))
}

// loseServer destroys a machine that has not stored the last small files yet.
func loseServer(s *scenario) {
	large := plainServer
	large.Capacity = 1024 * miB // it gets a copy of each new file
	m := s.Add(large, s.members[0])
	time.Sleep(5 * time.Second)
	s.addToAlbum(6, 512*kiB)
	for range 3 {
		s.Must(s.members[0].Use(func(d Mount) error { return d.SaveFile(s.newName("/note"), s.rng.bytes(4*kiB)) }))
	}
	m.Crash()
	s.removePeer(admin.RemoveAsk{Peer: m.Name})
}

func addServer(s *scenario) {
	s.addToAlbum(12, 512*kiB)
	s.members = append(s.members, s.Add(plainServer, s.members[0]))
	s.runUnderLoad(func() { s.awaitJobWork("balancing") })
}

func changeCopyCount(s *scenario) {
	s.moveAlbumBelow("copies=3")
	s.awaitJobWork("moved files")
	s.settleAndCheck()
	s.mustSetLayout(s.album.path, "copies=2")
}

func changeStripeLayout(s *scenario) {
	s.convertToStripes("/")
	s.awaitJobWork("requested conversions")
	time.Sleep(10 * time.Second) // the request ends, and leaves the next files to the leader's walk
	s.addToAlbum(2, 512*kiB)
	s.awaitJobWork("conversion")
	s.moveAlbumBelow("ec=2+2")
}

func raiseStripeLayout(s *scenario) {
	s.striped = true
	s.mustSetLayout(s.album.path, "ec=2+2")
}

func addLaggingFarPeer(s *scenario) {
	hw := plainServer
	hw.Zone = farHardware.Zone
	hw.CopyLater = 64 * kiB
	s.members = append(s.members, s.Add(hw, s.members[0]))
	s.settleAndCheck()
	s.editAlbum(func(e folderEditor) error { return e.truncate(e.files.names()[0]) })
	s.editAlbum(func(e folderEditor) error { return e.overwrite(e.files.names()[1]) })
}

func encryptOldDrive(s *scenario) {
	s.awaitJobWork("backlinks")
	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.Encryption, error) {
		return n.Encrypt(ctx, false)
	})
}
