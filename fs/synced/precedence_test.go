package synced

import (
	"path"
	"strings"
	"testing"
	"time"
)

const farFuture = int64(1000 * time.Hour)

// copyBack puts a backup back an hour later, as cp -r or cp -a would. Each file takes 25 seconds.
func (s *site) copyBack(backup *memInode, keepMtimes bool) {
	s.restore(backup)
	s.tick += int64(time.Hour)
	s.root.walk(".", func(name string, n *memInode) {
		if !strings.HasSuffix(name, ".marker") && path.Base(name) != gitIgnoreName { // a marker counts as one file
			s.tick += int64(25 * time.Second)
		}
		n.Ino += 1000
		n.Ctime = s.memDisk.now()
		if !keepMtimes {
			n.Mtime = n.Ctime
		}
		n.durable = n.inodeContents
	})
}

// resumeWithKeep answers a pause with Keep, whose decision must outlast a restart.
func (l *laptop) resumeWithKeep() {
	l.restart()
	l.runRound()
	l.sim.require(l.pair.Report().State == Paused, "there is no pause")
	l.chooseKeep()
	l.restart()
	l.sim.must(l.runRound())
}

func TestRestoredLocalFolderYieldsNamesToDrive(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		for _, era := range []string{"", "recovered"} {
			sim := newSimWithFiles(t, "f", "1")
			backup := sim.a.root.clone()
			sim.writeAndSync("f", "2")
			sim.writeAndSync("f", "3")

			sim.a.copyBack(backup, false)
			if inPlace {
				sim.a.root.Ino = backup.Ino
			}

			sim.drive.era = era
			sim.a.resumeWithKeep()
			sim.drive.requireFiles("f", "3", "f.conflict-1", "1")
		}
	}
}

func TestLocalVersionsKeepTheirNamesIfTheDriveWentBack(t *testing.T) {
	for name, rollBackDrive := range map[string]func(*site, *memInode){
		"recovery": func(s *site, backup *memInode) {
			s.restore(backup)
			s.era = "recovered"
		},
		"restore": func(s *site, backup *memInode) { s.copyBack(backup, true) },
		"cp -r": func(s *site, backup *memInode) {
			s.copyBack(backup, false)
			s.tick += 2 * restoreGap
		},
	} {
		t.Run(name, func(t *testing.T) {
			sim := newSimWithFiles(t, "mine", "1", "bobs", "2", "since", "3", "copied", "4")
			sim.drive.setAttrs("mine", 0o644, farFuture)
			sim.syncUntilIdle()
			backup := sim.drive.root.clone()

			sim.writeAndSync("mine", "5", "bobs", "6", "since", "7", "copied", "8")
			sim.a.setAttrs("since", 0o644, farFuture)
			rollBackDrive(sim.drive, backup)
			sim.drive.find("bobs").Foreign = true
			sim.drive.write("since", "9")
			sim.drive.tick += 2 * restoreGap
			sim.drive.write("copied", "10")
			sim.drive.setAttrs("copied", 0o644, 1)

			sim.a.resumeWithKeep()
			sim.drive.requireFiles("mine", "5", "mine.conflict-1", "1", "bobs", "2", "bobs.conflict-1", "6",
				"since", "9", "since.conflict-1", "7", "copied", "10", "copied.conflict-1", "8")
		})
	}
}

func TestLaptopOlderThanBackupRevertsNoFile(t *testing.T) {
	sim := newSimWithFiles(t, "here", "1", "there", "2")

	sim.a.write("here", "3")
	sim.drive.write("there", "4")
	sim.drive.copyBack(sim.drive.root, true)
	sim.drive.era = "new drive"

	sim.a.resumeWithKeep()
	sim.drive.requireFiles("here", "3", "here.conflict-1", "1", "there", "4", "there.conflict-1", "2")
}

func TestUnrelatedFolderOnTheDriveKeepsItsNames(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.drive.memDisk = newMemDisk(0)
	sim.drive.write("f", "2")
	sim.a.resumeWithKeep()
	sim.drive.requireFiles("f", "2", "f.conflict-1", "1")
}

func TestFileThatIsWrittenAfterKeepKeepsItsName(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	backup := sim.drive.root.clone()
	sim.writeAndSync("f", "2")

	sim.drive.restore(backup)
	sim.a.chooseKeep()
	sim.drive.write("f", "3")

	sim.a.runRound()
	sim.drive.requireFiles("f", "3", "f.conflict-1", "2")
}

func TestRepositoryKeepsItsNameAsAWhole(t *testing.T) {
	sim := newSimWithFiles(t, "old/.git/HEAD", "1", "used/.git/HEAD", "2")
	backup := sim.drive.root.clone()
	sim.writeAndSync("old/.git/HEAD", "3", "used/.git/HEAD", "4")

	sim.drive.restore(backup)
	sim.drive.write("used/f", "5")

	sim.a.resumeWithKeep()
	for _, s := range []*site{sim.a.site, sim.drive} {
		s.requireFiles("old/.git/HEAD", "3", "old.conflict-1/.git/HEAD", "1",
			"used/.git/HEAD", "2", "used/f", "5", "used.conflict-1/.git/HEAD", "4")
	}
}

func TestOldVersionHasNoMoreReadersThanTheLocalOne(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1", "d/f", "2", "r/.git/HEAD", "3", "r/f", "4", "open", "5")
	backup := sim.drive.root.clone()
	sim.a.chmod("f", 0o600)
	sim.a.chmod("d", 0o700)
	sim.a.chmod("r/f", 0o600)
	sim.writeAndSync("f", "6", "d/f", "7", "r/.git/HEAD", "8", "open", "9")

	sim.drive.restore(backup)
	sim.a.resumeWithKeep()
	sim.drive.requireFiles("f", "6", "f.conflict-1", "1", "d/f", "7", "d/f.conflict-1", "2",
		"open", "9", "open.conflict-1", "5",
		"r/.git/HEAD", "8", "r/f", "4", "r.conflict-1/.git/HEAD", "3", "r.conflict-1/f", "4")

	for name, want := range map[string]uint16{
		"f":               0o600,
		"f.conflict-1":    0o600,
		"d/f.conflict-1":  0o600,
		"r.conflict-1":    0o600,
		"open.conflict-1": 0o644,
	} {
		got := sim.drive.find(name).Perm
		sim.require(got == want, "%s has the mode %o, not %o", name, got, want)
	}
}
