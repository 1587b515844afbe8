package synced

import (
	"testing"
	"time"
)

const farFuture = int64(1000 * time.Hour)

// copyBack puts a backup back an hour later, as cp -r or cp -a would. Each file takes 25 seconds.
func (p *place) copyBack(backup *inode, keepMtimes bool) {
	p.restore(backup)
	p.tick += int64(time.Hour)
	p.root.walk(".", func(_ string, n *inode) {
		p.tick += int64(25 * time.Second)
		n.Ino += 1000
		n.Ctime = p.disk.now()
		if !keepMtimes {
			n.Mtime = n.Ctime
		}
		n.durable = n.contents
	})
}

// resumes answers a pause with Keep, whose decision must outlast a restart.
func (l *laptop) resumes() {
	l.start()
	l.round()
	l.w.require(l.pair.Report().State == Paused, "there is no pause")
	l.keep()
	l.start()
	l.w.must(l.round())
}

func TestFolderThatIsPutBackTakesNoNames(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		for _, era := range []string{"", "recovered"} {
			w := worldWith(t, "f", "1")
			backup := w.a.root.clone()
			w.begin("f", "2")
			w.begin("f", "3")

			w.a.copyBack(backup, false)
			if inPlace {
				w.a.root.Ino = backup.Ino
			}

			w.drive.era = era
			w.a.resumes()
			w.drive.has("f", "3", "f.conflict-1", "1")
		}
	}
}

func TestLocalVersionsKeepTheirNamesIfTheDriveWentBack(t *testing.T) {
	for name, goBack := range map[string]func(*place, *inode){
		"recovery": func(p *place, backup *inode) {
			p.restore(backup)
			p.era = "recovered"
		},
		"restore": func(p *place, backup *inode) { p.copyBack(backup, true) },
		"cp -r": func(p *place, backup *inode) {
			p.copyBack(backup, false)
			p.tick += 2 * restoreGap
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(t, "mine", "1", "bobs", "2", "since", "3", "copied", "4")
			w.drive.setAttrs("mine", 0o644, farFuture)
			w.settle()
			backup := w.drive.root.clone()

			w.begin("mine", "5", "bobs", "6", "since", "7", "copied", "8")
			w.a.setAttrs("since", 0o644, farFuture)
			goBack(w.drive, backup)
			w.drive.find("bobs").Foreign = true
			w.drive.write("since", "9")
			w.drive.tick += 2 * restoreGap
			w.drive.write("copied", "10")
			w.drive.setAttrs("copied", 0o644, 1)

			w.a.resumes()
			w.drive.has("mine", "5", "mine.conflict-1", "1", "bobs", "2", "bobs.conflict-1", "6",
				"since", "9", "since.conflict-1", "7", "copied", "10", "copied.conflict-1", "8")
		})
	}
}

func TestLaptopThatIsOlderThanTheBackupSetsNoFileBack(t *testing.T) {
	w := worldWith(t, "here", "1", "there", "2")
	w.a.write("here", "3")
	w.drive.write("there", "4")
	w.drive.copyBack(w.drive.root, true)
	w.drive.era = "new drive"
	w.a.resumes()
	w.drive.has("here", "3", "here.conflict-1", "1", "there", "4", "there.conflict-1", "2")
}

func TestUnrelatedFolderOnTheDriveKeepsItsNames(t *testing.T) {
	w := worldWith(t, "f", "1")
	w.drive.disk = newDisk(0)
	w.drive.write("f", "2")
	w.a.resumes()
	w.drive.has("f", "2", "f.conflict-1", "1")
}

func TestFileThatIsWrittenAfterKeepKeepsItsName(t *testing.T) {
	w := worldWith(t, "f", "1")
	backup := w.drive.root.clone()
	w.begin("f", "2")
	w.drive.restore(backup)
	w.a.keep()
	w.drive.write("f", "3")
	w.a.round()
	w.drive.has("f", "3", "f.conflict-1", "2")
}

func TestRepositoryKeepsItsNameAsAWhole(t *testing.T) {
	w := worldWith(t, "old/.git/HEAD", "1", "used/.git/HEAD", "2")
	backup := w.drive.root.clone()
	w.begin("old/.git/HEAD", "3", "used/.git/HEAD", "4")
	w.drive.restore(backup)
	w.drive.write("used/f", "5")
	w.a.resumes()
	for _, p := range []*place{w.a.place, w.drive} {
		p.has("old/.git/HEAD", "3", "old.conflict-1/.git/HEAD", "1",
			"used/.git/HEAD", "2", "used/f", "5", "used.conflict-1/.git/HEAD", "4")
	}
}

func TestOldVersionHasNoMoreReadersThanTheLocalOne(t *testing.T) {
	w := worldWith(t, "f", "1", "d/f", "2", "r/.git/HEAD", "3", "r/f", "4", "open", "5")
	backup := w.drive.root.clone()
	w.a.chmod("f", 0o600)
	w.a.chmod("d", 0o700)
	w.a.chmod("r/f", 0o600)
	w.begin("f", "6", "d/f", "7", "r/.git/HEAD", "8", "open", "9")

	w.drive.restore(backup)
	w.a.resumes()
	w.drive.has("f", "6", "f.conflict-1", "1", "d/f", "7", "d/f.conflict-1", "2", "open", "9", "open.conflict-1", "5",
		"r/.git/HEAD", "8", "r/f", "4", "r.conflict-1/.git/HEAD", "3", "r.conflict-1/f", "4")

	for name, want := range map[string]uint16{
		"f": 0o600, "f.conflict-1": 0o600, "d/f.conflict-1": 0o600, "r.conflict-1": 0o600, "open.conflict-1": 0o644,
	} {
		got := w.drive.find(name).Perm
		w.require(got == want, "%s has the mode %o, not %o", name, got, want)
	}
}
