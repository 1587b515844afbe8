//go:build linux

package home

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/fs/synced"
	realfolder "dfs/fs/synced/folder"
	"dfs/net/clock"
	"dfs/net/testenv"
)

// TestRandomHomesKeepSyncedFoldersEqual is TestRandomHomesKeepInvariants with two machines that sync one folder, in
// which a third person works through a mount. Each home has power cuts, and ends with a recovery or with a drive that
// goes back in time.
func TestRandomHomesKeepSyncedFoldersEqual(t *testing.T) {
	testenv.NeedAll(t, "it plays random homes")
	if err := realfolder.Check(scratchDir(t)); err != nil {
		t.Skip(err)
	}

	wanted := regexp.MustCompile(*eventFilter)
	for i := range testenv.ByTier(1, 4, 40) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newScenario(h, rng, rng.hardware(true), rng.hardware(i%2 == 1))
				if i%4 > 1 {
					s.members = append(s.members, s.Add(rng.hardware(false), s.members[0]))
					s.awaitHealth()
				}

				s.Must(s.randomMember().Use(func(d Mount) error { return cmp.Or(d.Mkdir(syncedDir), d.SyncDir("/")) }))
				s.addSyncedFolder("ann", s.members[len(s.members)-1])
				s.addSyncedFolder("ben", s.members[len(s.members)-2])

				s.runEvent(openingEvents[0])
				s.checkOpenFileStays()
				s.checkLargeFileIsPatched()
				for range testenv.ByTier(1, 2, 3) {
					s.runEvent(s.drawEvent(wanted))
					s.runEvent(powerFailsDuringSync)
				}

				if voterDies.isApplicable(s) {
					s.runEvent(voterDies)
				} else {
					s.runEvent(driveIsRolledBack)
				}
				s.checkAllIsFreed()
			})
		})
	}
}

// checkOpenFileStays checks that a laptop does not replace a file while a program writes it through a mount.
func (s *scenario) checkOpenFileStays() {
	folder := s.syncedFolders.folders[0]
	folder.save("held", "held", "x\n")
	s.checkFoldersSync()
	s.Must(s.members[0].Use(func(d Mount) error {
		return d.Edit(syncedPath("held"), func(File) error {
			folder.save("held", "held", "x\ny\n")
			roundFailed := folder.syncRound() != nil
			return errUnless(roundFailed && s.documentsOnDrive()["held"] == "x\n")
		})
	}))
	s.checkFoldersSync()
}

// syncedFolderState tracks the synced folders. Documents consist of lines, each of which is written only once.
type syncedFolderState struct {
	folders     []*syncedFolder
	wantedLines sync.Map // true for a line that was saved, and false once a user has overwritten or removed it
	rolledBack  bool     // the drive was restored since the last check
}

func (s *scenario) newLine(rng randomSource) string {
	return s.newName("line") + strings.Repeat(" ", pick(rng, 0, 2*kiB, 40*kiB)) + "\n"
}

// newLongLine is long enough to be cloned, and differs from others in few chunks.
func (s *scenario) newLongLine(rng randomSource) string {
	before := pick(rng, 0, 100, 500, 1100) * kiB
	after := pick(rng, 1150, 1150, 1200, 1280)*kiB - before
	return s.newName("line") + strings.Repeat(" ", before) + "\t" + strings.Repeat(" ", after) + "\n"
}

// checkLargeFileIsPatched saves a large file twice without any trouble, so that the later events meet a clone.
func (s *scenario) checkLargeFileIsPatched() {
	folder := s.syncedFolders.folders[0]
	clones := folder.clones.Load()
	for range 2 {
		line := s.newName("line") + strings.Repeat(" ", 1200*kiB) + "\n"
		folder.save("large", "large", line)
		s.syncedFolders.wantedLines.Delete(line) // all sides must still end equal
		s.checkFoldersSync()
	}
	if folder.clones.Load() == clones {
		s.Failf("%s has uploaded a large file whole after a small edit", folder.name)
	}
}

// startSyncedFolderUsers starts the laptops and their users. It draws no random numbers in a home without them.
func (s *scenario) startSyncedFolderUsers(ctx context.Context, programs *sync.WaitGroup) {
	if len(s.syncedFolders.folders) == 0 {
		return
	}
	for _, f := range s.syncedFolders.folders {
		syncRng, editRng := s.rng.fork(), s.rng.fork()
		programs.Go(func() { f.keepSyncing(ctx, syncRng) })
		programs.Go(func() { f.keepEditing(ctx, editRng) })
	}

	m := s.randomMember()
	rng := s.rng.fork()
	programs.Go(func() {
		for start := time.Now(); clock.Sleep(ctx, rng.upTo(2*time.Second+time.Since(start)/4)); {
			s.appendOnDrive(m, rng)
		}
	})
	time.Sleep(2 * time.Second) // nothing travels earlier
}

// appendOnDrive keeps a document open for a while before it writes. During trouble its machine may count as absent, and
// then the line may reach only a file in the trash.
func (s *scenario) appendOnDrive(m *Machine, rng randomSource) {
	name := rng.documentPath("both")
	line := s.newLine(rng)
	phase := s.trouble.phase()
	err := m.Use(func(drive Mount) error {
		return drive.Edit(syncedPath(name), func(f File) error {
			s.Logf("    %s: open %s", m, name)
			clock.Sleep(drive.ctx, rng.upTo(8*time.Second))
			old, err := f.ReadAll()
			if err != nil {
				return err
			}
			return cmp.Or(f.WriteAt([]byte("\n"+line), len(old)), f.Sync()) // the last append may be torn
		})
	})

	s.Logf("    %s: append %s to %s: %v", m, strings.Fields(line), name, err)
	if err == nil && s.trouble.noneSince(phase) {
		s.syncedFolders.wantedLines.LoadOrStore(line, true)
	}
}

// powerFailsDuringSync cuts the power of all machines or of one, just after a laptop has begun a rename on the drive.
var powerFailsDuringSync = scenarioEvent{"the power fails during a sync", always, func(s *scenario) {
	ctx, stop := context.WithCancel(context.Background())
	var programs sync.WaitGroup
	defer programs.Wait()
	defer stop()

	s.startSyncedFolderUsers(ctx, &programs)
	time.Sleep(s.rng.upTo(3 * time.Second))
	s.trouble.begin()
	if m := s.pickVictim(s.members); s.rng.oneIn(2) {
		s.CutPower(m)
		m.Start()
	} else {
		s.cutAllPower()
	}
}}

var voterDies = scenarioEvent{"the only voter dies",
	func(s *scenario) bool { return hasSpareServer(s) && slices.ContainsFunc(s.members, s.isOnlyVoter) },
	func(s *scenario) { s.destroy(s.membersWhere(s.isOnlyVoter)[0]) }}

// driveIsRolledBack restores all machines from backups of one moment. Only the laptops have the later work then.
var driveIsRolledBack = scenarioEvent{"the drive goes back in time", always, func(s *scenario) {
	var backups []DiskImage
	for _, m := range s.members {
		backups = append(backups, m.Backup())
	}

	for _, l := range s.syncedFolders.folders {
		l.edit(s.rng)
		l.save(l.name+".txt", l.name+".txt", s.newLine(s.rng))
	}
	s.checkFoldersSync()

	s.trouble.begin()
	for i, m := range s.members {
		m.Stop()
		m.Restore(backups[i])
	}
	s.syncedFolders.rolledBack = true
	s.startAll()
}}

// checkFoldersSync: all sides become equal and stay so, and every wanted line has a name. The directory of a lone
// writer is as she left it, unless the sides had to be united.
func (s *scenario) checkFoldersSync() {
	if len(s.syncedFolders.folders) == 0 {
		return
	}

	united := false
	var agreed documents
	for _, f := range s.syncedFolders.folders {
		if !slices.Contains(s.members, f.machine) {
			f.machine = s.randomMember() // the user moves the folder to another machine
			f.restart()
		}
	}

	s.Await("further rounds change nothing", func() (err error) {
		for _, f := range s.syncedFolders.folders {
			err = cmp.Or(err, f.syncRound())
			if f.pair.Report().State == synced.Paused {
				f.resume()
				united = true
			}
		}
		before := agreed
		agreed = nil
		if err == nil {
			agreed = s.documentsOnDrive()
		}
		return cmp.Or(err, errUnless(before != nil && maps.Equal(before, agreed)))
	})

	for _, f := range s.syncedFolders.folders {
		if local := f.documents(); !maps.Equal(local, agreed) {
			s.Failf("%s's folder is called equal, but has:%v\nand the drive:%v", f.name, local, agreed)
		}
		if own := agreed.filesBelow(f.name); united {
			f.ownDocuments = own
		} else if !maps.Equal(own, f.ownDocuments) {
			s.Failf("only %s has changed her directory, to:%v\nbut it has:%v", f.name, f.ownDocuments, own)
		}
	}

	allText := strings.Join(slices.Collect(maps.Values(agreed)), "")
	for line, wanted := range s.syncedFolders.wantedLines.Range {
		if wanted.(bool) && !strings.Contains(allText, line.(string)) {
			s.Failf("%s was saved, and is in no document:%v", strings.Fields(line.(string)), agreed)
		}
	}

	s.syncedFolders.rolledBack = false
	s.awaitHealth()
}

// resume is dfsctl sync resume --keep. No crash or power cut may make it necessary.
func (f *syncedFolder) resume() {
	status, err := f.machine.Status()
	f.Must(err)
	if r := f.pair.Report(); r.Cause != synced.TooManyRemovals && !f.syncedFolders.rolledBack &&
		status.Cluster.Epoch == f.epoch {
		f.Failf("%s's folder pauses without need: %s", f.name, r.Reason)
	}
	f.Logf("%s: sync resume --keep", f.name)
	f.Must(f.unite())
}

func (s *scenario) documentsOnDrive() documents {
	found := documents{}
	s.Must(s.fastestServer().Use(func(d Mount) error { return found.readTree(driveTree{mount: d}, ".") }))
	return found
}

func (f *syncedFolder) documents() documents {
	found := documents{}
	t, err := f.openLocal(context.Background())
	f.Must(err)
	f.Must(cmp.Or(found.readTree(t, "."), t.Close()))
	return found
}

// syncState matches the base and the markers, but not drafts, which must not remain.
var syncState = regexp.MustCompile(`^\.dfs-sync(-.{8}\.marker)?$`)

func (d documents) readTree(t synced.TreeReader, dir string) error {
	entries, err := t.List(dir)
	for name, info := range entries {
		name = path.Join(dir, name)
		switch {
		case err != nil, syncState.MatchString(name):
		case info.Kind == synced.Dir:
			d[name], err = "/", d.readTree(t, name)
		default:
			err = t.Read(name, func(r io.Reader) error {
				text, err := io.ReadAll(r)
				d[name] = string(text)
				return err
			})
		}
	}
	return err
}
