package synced

import (
	"slices"
	"syscall"
	"testing"
)

func (p *place) chmod(name string, perm uint16) {
	n := p.find(name)
	n.Perm = perm
	n.Ctime = p.disk.now()
	p.sync(name)
	p.did("changes the mode of", name)
}

// modes compares the modes of a path on laptop a, the drive and laptop b.
func (w *world) modes(name string, want ...uint16) {
	w.t.Helper()
	var got []uint16
	for _, p := range w.places() {
		got = append(got, p.find(name).Perm)
	}
	w.require(slices.Equal(got, want), "%s has the modes %o, not %o", name, got, want)
}

func TestRemovedRightsTravelBesideOtherChanges(t *testing.T) {
	w := worldWith(t, "here", "1", "there", "2", "d/f", "3")

	w.a.chmod("here", 0o600)
	w.drive.write("here", "4")
	w.drive.chmod("there", 0o440)
	w.a.write("there", "5")
	w.drive.chmod("d", 0o640)
	w.a.move("d", "e")

	w.expect("here", "4", "there", "5", "e/f", "3")
	w.modes("here", 0o600, 0o600, 0o600)
	w.modes("there", 0o440, 0o440, 0o440)
	w.modes("e", 0o640, 0o640, 0o640)
}

func TestRenameThatBecomesACopyOpensNothing(t *testing.T) {
	w := worldWith(t, "f", "1")
	w.drive.chmod("f", 0o600)
	w.a.move("f", "g")
	w.before(renames("f"), func(c *call) { c.err = syscall.EXDEV })
	w.settle()
	w.modes("g", 0o644, 0o600, 0o600)
}

func TestAddedRightsStayOnTheirSide(t *testing.T) {
	w := worldWith(t, "d/f", "1", "edited", "2", "renamed", "3")
	for _, name := range []string{"d", "d/f", "edited", "renamed"} {
		w.a.chmod(name, 0o666)
	}
	w.a.write("edited", "4")
	w.a.move("renamed", "g")
	w.converge()
	for _, name := range []string{"d", "d/f", "edited", "g"} {
		w.modes(name, 0o666, 0o644, 0o644)
	}
}

func TestOtherUsersFilesKeepTheirRights(t *testing.T) {
	w := worldWith(t, "closed", "1", "touched", "2", "edited", "3")

	for name := range w.a.files() {
		w.drive.find(name).Foreign = true
	}
	w.a.chmod("closed", 0o600)
	w.a.setAttrs("touched", 0o755, 42)
	w.a.chmod("edited", 0o600)
	w.a.write("edited", "4")

	w.converge()
	w.require(w.drive.find("closed").Foreign && w.drive.find("touched").Foreign, "a file was replaced")
	w.modes("closed", 0o600, 0o644, 0o644)
	w.modes("edited", 0o600, 0o644, 0o644)
}

func TestNewFilesOfAClosedDirectoryArrivePrivate(t *testing.T) {
	w := worldWith(t)

	w.drive.make("d", Dir)
	w.a.write("d/secret", "1")
	w.a.chmod("d", 0o700)

	w.converge()
	w.modes("d", 0o700, 0o644, 0o644)
	w.modes("d/secret", 0o644, 0o600, 0o600)
	w.require(slices.Equal(w.a.pair.Report().ClosedHere, []string{"d"}), "the report does not name it")

	w.drive.chmod("d", 0o600)
	w.settle()
	w.require(len(w.a.pair.Report().ClosedHere) == 0, "the report still names it")
}

func TestEachVersionOfAConflictKeepsItsRights(t *testing.T) {
	w := worldWith(t)

	w.a.write("f", "public")
	w.drive.write("f", "secret")
	w.drive.chmod("f", 0o600)
	w.a.write("g", "private")
	w.a.chmod("g", 0o600)
	w.drive.write("g", "open")

	w.converge()
	w.modes("g", 0o600, 0o644, 0o644)
	w.modes("f", 0o600, 0o600, 0o600)
	w.modes("f.conflict-1", 0o644, 0o644, 0o644)
}

func TestNoRightIsRemovedInASharedFolder(t *testing.T) {
	w := worldWith(t, "family/f", "1", "own", "2")
	w.drive.shared = []string{"family"}

	for _, name := range []string{"family", "family/f", "own"} {
		w.a.chmod(name, 0o600)
	}

	w.converge()
	w.modes("family", 0o600, 0o644, 0o644)
	w.modes("family/f", 0o600, 0o644, 0o644)
	w.modes("own", 0o600, 0o600, 0o600)
}

// Pairs also get such different modes when they begin.
func TestNameThatOnlyTheDriveClosesStaysClosed(t *testing.T) {
	keep := func(w *world) {
		w.drive.remove("d")
		w.drive.remove("many")
		w.a.pauses(TooManyRemovals)
		w.a.keep()
	}
	for _, c := range []struct {
		name, closed, after string
		act                 func(*world)
	}{
		{"kept file", "d/f", "d/f", keep},
		{"kept directory", "d", "d", keep},
		{"edit against a removal", "d", "d", func(w *world) { w.drive.remove("d"); w.a.write("d/f", "4") }},
		{"rename and edit", "d/f", "g", func(w *world) { w.a.move("d/f", "g"); w.a.write("g", "4") }},
		{"conflict", "d/f", "d/f.conflict-1", func(w *world) { w.a.write("d/f", "4"); w.drive.write("d/f", "5") }},
		{"conflict of a repository", "r", "r.conflict-1", func(w *world) {
			w.a.write("r/.git/HEAD", "4")
			w.drive.write("r/.git/HEAD", "5")
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := worldWith(t, append(manyFiles("many", 20), "d/f", "1", "r/.git/HEAD", "2")...)
			w.drive.chmod(c.closed, 0o600)
			w.settle()
			w.a.chmod(c.closed, 0o644)
			w.settle()

			c.act(w)
			w.converge()
			w.require(w.drive.find(c.after).private(), "others can read %s", c.after)
		})
	}
}

func TestPrivateFolderThatIsMadeAnewIsPrivateAgain(t *testing.T) {
	for _, perm := range []uint16{0o700, 0o755} {
		w := worldWith(t, "f", "1")
		w.drive.chmod(".", perm)
		w.a.round()

		w.drive.restore(w.drive.newInode(FileInfo{Kind: Dir, Perm: 0o755}))
		w.a.start()
		w.a.pauses(RootReplaced)
		w.a.keep()
		w.a.round()

		w.drive.has("f", "1")
		w.require(w.drive.root.Perm == perm, "it has the mode %o, not %o", w.drive.root.Perm, perm)
	}
}

func TestOwnersRightToWriteTravelsBothWays(t *testing.T) {
	for i := range 3 {
		w := worldWith(t, "f", "1", "edited", "2", "renamed", "3")
		p := w.places()[i]

		for name := range p.files() {
			w.a.chmod(name, 0o444)
		}
		w.converge()
		w.modes("f", 0o444, 0o444, 0o444)

		for name := range p.files() {
			p.chmod(name, 0o666)
		}
		p.write("edited", "4")
		p.move("renamed", "g")
		want := []uint16{0o644, 0o644, 0o644}
		want[i] = 0o666
		for name := range w.converge() {
			w.modes(name, want...)
		}
	}
}

func TestReportNamesPrivateFilesThatAreOpenOnTheDrive(t *testing.T) {
	w := worldWith(t, "bobs", "1", "closed", "2")
	w.drive.find("bobs").Foreign = true

	for _, name := range []string{"before", "guarded/f"} {
		w.a.write(name, name)
		w.drive.write(name, name)
	}
	w.drive.chmod("guarded", 0o700)
	for name := range w.a.files() {
		w.a.chmod(name, 0o600)
	}

	names := func(want ...string) {
		w.converge()
		w.require(slices.Equal(w.a.pair.Report().PrivateFiles, want), "the report should name %q", want)
	}

	names("before", "bobs")
	w.a.write("bobs", "filled in")
	names("before", "bobs")

	w.drive.chmod("before", 0o600)
	w.a.chmod("bobs", 0o640)
	names()
}
