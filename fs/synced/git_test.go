package synced

import (
	"maps"
	"strings"
	"testing"
)

// In these repositories a branch lists its commits, and each commit is one object. Package folder tests the real git.

const mainBranchRef = "/refs/heads/main"

func (p *site) commit(git, id string) {
	if p.find(git) == nil {
		p.write(git+"/HEAD", "ref")
	}
	p.write(git+"/objects/ab/"+id, id)
	p.write(git+mainBranchRef, p.files()[git+mainBranchRef]+" "+id)
}

func (p *site) repack(git string) {
	p.write(git+"/objects/pack/pack-1.pack", p.files()[git+mainBranchRef])
	p.write(git+"/objects/pack/pack-1.idx", "index")
	p.remove(git + "/objects/ab")
}

// fsck returns the commits of all branches.
func (p *site) fsck() (commits string) {
	files := p.files()
	for name, list := range files {
		git, _, is := strings.Cut(name, mainBranchRef)
		for id := range strings.FieldsSeq(list) {
			pack := git + "/objects/pack/pack-1"
			packed := files[pack+".idx"] != "" && strings.Contains(files[pack+".pack"], id)
			p.sim.require(!is || packed || files[git+"/objects/ab/"+id] == id, "%s lacks %s", p.name, id)
			if is {
				commits += " " + id
			}
		}
	}
	return commits
}

func TestRepositoryIsSoundAtEveryCall(t *testing.T) {
	t.Parallel()
	injectAtCalls(t, 1, longStride, append([]disruption{{"another round", runOtherLaptop}}, injectedFaults[2:4]...),
		func(sim *simulation) {
			sim.a.commit("bare", "one")
			sim.settle()
			sim.a.commit("bare", "two")
			sim.a.repack("bare")
			sim.a.commit("bare", "three")
			clear(sim.saved)
		}, func(sim *simulation) {
			sim.drive.fsck()
			sim.b.fsck()
			want := sim.a.files()
			sim.require(maps.Equal(sim.converge(), want), "the repository has changed")
		})
}

func TestCommitAtAnyCallIsKept(t *testing.T) {
	const git = "r/.git"
	locked := false
	begin := disruption{"git locks the branch", func(sim *simulation, _ *treeCall) {
		sim.drive.write(git+"/objects/ab/theirs", "theirs")
		sim.drive.write(git+mainBranchRef+".lock", sim.drive.find(git+mainBranchRef).data+" theirs")
		locked = true
	}}

	injectAtCalls(t, 1, longStride, []disruption{begin}, func(sim *simulation) {
		sim.a.commit(git, "one")
		sim.settle()
		sim.a.commit(git, "mine")
		locked = false
	}, func(sim *simulation) {
		sim.settle()
		if !locked {
			return
		}

		sim.a.requireStuck("r", "lock file")
		sim.drive.remove(git + mainBranchRef)
		sim.drive.move(git+mainBranchRef+".lock", git+mainBranchRef)

		sim.converge()
		commits := sim.b.fsck()
		sim.require(strings.Contains(commits, "mine") && strings.Contains(commits, "theirs"),
			"only %s is left", commits)
	})
}

func TestChangedRepositorySurvivesRemoteRemoval(t *testing.T) {
	for _, removed := range []string{"d", "d/r/.git"} {
		sim := newSimWithFiles(t, "d/r/f", "1")
		sim.a.commit("d/r/.git", "one")
		sim.settle()

		sim.drive.remove(removed)
		sim.a.commit("d/r/.git", "two")
		want := sim.a.files()
		sim.require(maps.Equal(sim.converge(), want), "parts are missing")
	}
}

func TestConflictInTopLevelRepositoryPausesSync(t *testing.T) {
	sim := newSimWithFiles(t)
	sim.a.commit(gitDir, "one")
	sim.settle()

	sim.a.commit(gitDir, "mine")
	sim.drive.commit(gitDir, "theirs")
	sim.a.requirePause(RepositoryConflict)

	sim.a.remove(gitDir) // the cure
	sim.converge()
	sim.require(sim.a.fsck() == " one theirs", "the drive's repository has not arrived")
}

func TestRepackingIsNoMassRemoval(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles(".git/objects/ab", 2*guardedFilesMin)...)
	sim.writeAndSettle(".git/objects/pack/pack-1.idx", "index")
	sim.a.remove(".git/objects/ab")
	sim.converge()
}

func FuzzHashIndex(f *testing.F) {
	for _, version := range "\x02\x04" {
		f.Add([]byte("DIRC\x00\x00\x00" + string(version) + "\x00\x00\x00\x01" + string(make([]byte, 84))))
	}
	f.Fuzz(func(_ *testing.T, b []byte) { hashIndex(b) })
}

func TestRepositoryThatChangesDuringTheCopyIsNotMixed(t *testing.T) {
	sim := newSimWithFiles(t, "r/f", "1")
	sim.a.commit("r/.git", "one")
	sim.settle()

	sim.a.write("r/f", "2")
	sim.a.commit("r/.git", "mine")
	sim.onceBefore(func(c *treeCall) bool { return c.op == "create" },
		func(*treeCall) { sim.drive.write("r/.git/HEAD", "other") })
	sim.a.runRound()

	files := sim.converge()
	sim.require(files["r/f"] == "1" && files["r/.git"+mainBranchRef] == " one" && files["r.conflict-1/f"] == "2",
		"it is mixed")
}

func TestDisplacedBranchComesBackAfterAFault(t *testing.T) {
	const git = "r/.git"
	injectFaultsAfterRace(t, git+mainBranchRef, func(sim *simulation) {
		sim.a.commit(git, "one")
		sim.settle()
		sim.a.commit(git, "mine")
	}, func(sim *simulation, _ *memInode) { sim.drive.commit(git, "theirs") }, func(sim *simulation, _ *memInode) {
		files := sim.converge()
		sim.require(files[git+mainBranchRef] == " one theirs" &&
			files["r.conflict-1/.git"+mainBranchRef] == " one mine", "it is mixed")
		sim.b.fsck()
	})
}
