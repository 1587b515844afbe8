package synced

import (
	"slices"
	"syscall"
	"testing"
)

func (s *site) chmod(name string, perm uint16) {
	n := s.find(name)
	n.Perm = perm
	n.Ctime = s.memDisk.now()
	s.sync(name)
	s.recordUserAction("changes the mode of", name)
}

// requireModes compares the modes of a path on laptop a, the drive and laptop b.
func (sim *simulation) requireModes(name string, want ...uint16) {
	sim.t.Helper()
	var got []uint16
	for _, s := range sim.sites() {
		got = append(got, s.find(name).Perm)
	}
	sim.require(slices.Equal(got, want), "%s has the modes %o, not %o", name, got, want)
}

func TestRemovedRightsSyncAlongsideOtherChanges(t *testing.T) {
	sim := newSimWithFiles(t, "here", "1", "there", "2", "d/f", "3")

	sim.a.chmod("here", 0o600)
	sim.drive.write("here", "4")
	sim.drive.chmod("there", 0o440)
	sim.a.write("there", "5")
	sim.drive.chmod("d", 0o640)
	sim.a.move("d", "e")

	sim.requireConvergesTo("here", "4", "there", "5", "e/f", "3")
	sim.requireModes("here", 0o600, 0o600, 0o600)
	sim.requireModes("there", 0o440, 0o440, 0o440)
	sim.requireModes("e", 0o640, 0o640, 0o640)
}

func TestRenameByCopyAddsNoReaders(t *testing.T) {
	sim := newSimWithFiles(t, "f", "1")
	sim.drive.chmod("f", 0o600)
	sim.a.move("f", "g")
	sim.onceBefore(isRenameOf("f"), func(c *treeCall) { c.err = syscall.EXDEV })
	sim.syncUntilIdle()
	sim.requireModes("g", 0o644, 0o600, 0o600)
}

func TestAddedRightsStayOnTheirSide(t *testing.T) {
	sim := newSimWithFiles(t, "d/f", "1", "edited", "2", "renamed", "3")
	for _, name := range []string{"d", "d/f", "edited", "renamed"} {
		sim.a.chmod(name, 0o666)
	}

	sim.a.write("edited", "4")
	sim.a.move("renamed", "g")

	sim.converge()
	for _, name := range []string{"d", "d/f", "edited", "g"} {
		sim.requireModes(name, 0o666, 0o644, 0o644)
	}
}

func TestOtherUsersFilesKeepTheirRights(t *testing.T) {
	sim := newSimWithFiles(t, "closed", "1", "touched", "2", "edited", "3")

	for name := range sim.a.files() {
		sim.drive.find(name).Foreign = true
	}
	sim.a.chmod("closed", 0o600)
	sim.a.setAttrs("touched", 0o755, 42)
	sim.a.chmod("edited", 0o600)
	sim.a.write("edited", "4")

	sim.converge()
	sim.require(sim.drive.find("closed").Foreign && sim.drive.find("touched").Foreign, "a file was replaced")
	sim.requireModes("closed", 0o600, 0o644, 0o644)
	sim.requireModes("edited", 0o600, 0o644, 0o644)
}

func TestNewFilesOfPrivateDirectoryArrivePrivate(t *testing.T) {
	sim := newSimWithFiles(t)

	sim.drive.ensureInode("d", Dir)
	sim.a.write("d/secret", "1")
	sim.a.chmod("d", 0o700)

	sim.converge()
	sim.requireModes("d", 0o700, 0o644, 0o644)
	sim.requireModes("d/secret", 0o644, 0o600, 0o600)
	sim.require(slices.Equal(sim.a.pair.Report().ClosedHere, []string{"d"}), "the report does not name it")

	sim.drive.chmod("d", 0o600)
	sim.syncUntilIdle()
	sim.require(len(sim.a.pair.Report().ClosedHere) == 0, "the report still names it")
}

func TestEachVersionOfAConflictKeepsItsRights(t *testing.T) {
	sim := newSimWithFiles(t)

	sim.a.write("f", "public")
	sim.drive.write("f", "secret")
	sim.drive.chmod("f", 0o600)
	sim.a.write("g", "private")
	sim.a.chmod("g", 0o600)
	sim.drive.write("g", "open")

	sim.converge()
	sim.requireModes("g", 0o600, 0o644, 0o644)
	sim.requireModes("f", 0o600, 0o600, 0o600)
	sim.requireModes("f.conflict-1", 0o644, 0o644, 0o644)
}

func TestNoRightIsRemovedInASharedFolder(t *testing.T) {
	sim := newSimWithFiles(t, "family/f", "1", "own", "2")
	sim.drive.sharedFolders = []string{"family"}

	for _, name := range []string{"family", "family/f", "own"} {
		sim.a.chmod(name, 0o600)
	}

	sim.converge()
	sim.requireModes("family", 0o600, 0o644, 0o644)
	sim.requireModes("family/f", 0o600, 0o644, 0o644)
	sim.requireModes("own", 0o600, 0o600, 0o600)
}

// The modes also differ like this when a pair is first united.
func TestPathPrivateOnlyOnDriveStaysPrivate(t *testing.T) {
	removeThenKeep := func(sim *simulation) {
		sim.drive.remove("d")
		sim.drive.remove("many")
		sim.a.requirePause(TooManyRemovals)
		sim.a.chooseKeep()
	}
	for _, c := range []struct {
		name, privatePath, finalPath string
		change                       func(*simulation)
	}{
		{"kept file", "d/f", "d/f", removeThenKeep},
		{"kept directory", "d", "d", removeThenKeep},
		{"edit against a removal", "d", "d", func(sim *simulation) { sim.drive.remove("d"); sim.a.write("d/f", "4") }},
		{"rename and edit", "d/f", "g", func(sim *simulation) { sim.a.move("d/f", "g"); sim.a.write("g", "4") }},
		{"conflict", "d/f", "d/f.conflict-1", func(sim *simulation) {
			sim.a.write("d/f", "4")
			sim.drive.write("d/f", "5")
		}},
		{"conflict of a repository", "r", "r.conflict-1", func(sim *simulation) {
			sim.a.write("r/.git/HEAD", "4")
			sim.drive.write("r/.git/HEAD", "5")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			sim := newSimWithFiles(t, append(manyFiles("many", 20), "d/f", "1", "r/.git/HEAD", "2")...)
			sim.drive.chmod(c.privatePath, 0o600)
			sim.syncUntilIdle()
			sim.a.chmod(c.privatePath, 0o644)
			sim.syncUntilIdle()

			c.change(sim)
			sim.converge()
			sim.require(sim.drive.find(c.finalPath).private(), "others can read %s", c.finalPath)
		})
	}
}

func TestRecreatedRootGetsItsOldMode(t *testing.T) {
	for _, perm := range []uint16{0o700, 0o755} {
		sim := newSimWithFiles(t, "f", "1")
		sim.drive.chmod(".", perm)
		sim.a.runRound()

		sim.drive.restore(sim.drive.newInode(FileInfo{Kind: Dir, Perm: 0o755}))
		sim.a.restart()
		sim.a.requirePause(RootReplaced)
		sim.a.chooseKeep()
		sim.a.runRound()

		sim.drive.requireFiles("f", "1")
		sim.require(sim.drive.root.Perm == perm, "it has the mode %o, not %o", sim.drive.root.Perm, perm)
	}
}

func TestOwnerWriteBitSyncsBothWays(t *testing.T) {
	for i := range 3 {
		sim := newSimWithFiles(t, "f", "1", "edited", "2", "renamed", "3")
		s := sim.sites()[i]

		for name := range s.files() {
			sim.a.chmod(name, 0o444)
		}
		sim.converge()
		sim.requireModes("f", 0o444, 0o444, 0o444)

		for name := range s.files() {
			s.chmod(name, 0o666)
		}
		s.write("edited", "4")
		s.move("renamed", "g")
		want := []uint16{0o644, 0o644, 0o644}
		want[i] = 0o666
		for name := range sim.converge() {
			sim.requireModes(name, want...)
		}
	}
}

func TestReportNamesPrivateFilesThatAreOpenOnTheDrive(t *testing.T) {
	sim := newSimWithFiles(t, "bobs", "1", "closed", "2")
	sim.drive.find("bobs").Foreign = true

	for _, name := range []string{"before", "guarded/f"} {
		sim.a.write(name, name)
		sim.drive.write(name, name)
	}
	sim.drive.chmod("guarded", 0o700)
	for name := range sim.a.files() {
		sim.a.chmod(name, 0o600)
	}

	requireReported := func(want ...string) {
		sim.converge()
		sim.require(slices.Equal(sim.a.pair.Report().PrivateFiles, want), "the report should name %q", want)
	}

	requireReported("before", "bobs")
	sim.a.write("bobs", "filled in")
	requireReported("before", "bobs")

	sim.drive.chmod("before", 0o600)
	sim.a.chmod("bobs", 0o640)
	requireReported()
}
