package synced

import (
	"maps"
	"strings"
	"testing"
)

// In these repositories a branch lists its commits, and each commit is one object. Package folder tests the real git.

const mainBranchRef = "/refs/heads/main"

func (s *site) commit(repo, id string) {
	if s.find(repo) == nil {
		s.write(repo+"/HEAD", "ref")
	}
	s.write(repo+"/objects/ab/"+id, id)
	s.write(repo+mainBranchRef, s.files()[repo+mainBranchRef]+" "+id)
}

func (s *site) repack(repo string) {
	s.write(repo+"/objects/pack/pack-1.pack", s.files()[repo+mainBranchRef])
	s.write(repo+"/objects/pack/pack-1.idx", "index")
	s.remove(repo + "/objects/ab")
}

// fsck returns the commits of all branches.
func (s *site) fsck() (commits string) {
	files := s.files()
	for name, content := range files {
		repo, _, isBranch := strings.Cut(name, mainBranchRef)
		for id := range strings.FieldsSeq(content) {
			pack := repo + "/objects/pack/pack-1"
			packed := files[pack+".idx"] != "" && strings.Contains(files[pack+".pack"], id)
			s.sim.require(!isBranch || packed || files[repo+"/objects/ab/"+id] == id, "%s lacks %s", s.name, id)
			if isBranch {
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
			sim.syncUntilIdle()
			sim.a.commit("bare", "two")
			sim.a.repack("bare")
			sim.a.commit("bare", "three")
			clear(sim.mustSurvive)
		}, func(sim *simulation) {
			sim.drive.fsck()
			sim.b.fsck()
			want := sim.a.files()
			sim.require(maps.Equal(sim.converge(), want), "the repository has changed")
		})
}

func TestCommitAtAnyCallIsKept(t *testing.T) {
	const repo = "r/.git"
	locked := false
	lockBranch := disruption{"git locks the branch", func(sim *simulation, _ *treeCall) {
		sim.drive.write(repo+"/objects/ab/theirs", "theirs")
		sim.drive.write(repo+mainBranchRef+".lock", sim.drive.find(repo+mainBranchRef).data+" theirs")
		locked = true
	}}

	injectAtCalls(t, 1, longStride, []disruption{lockBranch}, func(sim *simulation) {
		sim.a.commit(repo, "one")
		sim.syncUntilIdle()
		sim.a.commit(repo, "mine")
		locked = false
	}, func(sim *simulation) {
		sim.syncUntilIdle()
		if !locked {
			return
		}

		sim.a.requireStuck("r", "lock file")
		sim.drive.remove(repo + mainBranchRef)
		sim.drive.move(repo+mainBranchRef+".lock", repo+mainBranchRef)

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
		sim.syncUntilIdle()

		sim.drive.remove(removed)
		sim.a.commit("d/r/.git", "two")
		want := sim.a.files()
		sim.require(maps.Equal(sim.converge(), want), "parts are missing")
	}
}

func TestConflictInTopLevelRepositoryPausesSync(t *testing.T) {
	sim := newSimWithFiles(t)
	sim.a.commit(gitDir, "one")
	sim.syncUntilIdle()

	sim.a.commit(gitDir, "mine")
	sim.drive.commit(gitDir, "theirs")
	sim.a.requirePause(RepositoryConflict)

	sim.a.remove(gitDir) // resolves the conflict
	sim.converge()
	sim.require(sim.a.fsck() == " one theirs", "the drive's repository has not arrived")
}

func TestRepackingIsNoMassRemoval(t *testing.T) {
	sim := newSimWithFiles(t, manyFiles(".git/objects/ab", 2*guardedFilesMin)...)
	sim.writeAndSync(".git/objects/pack/pack-1.idx", "index")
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
	sim.syncUntilIdle()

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
	const repo = "r/.git"
	injectFaultsAfterRace(t, repo+mainBranchRef, func(sim *simulation) {
		sim.a.commit(repo, "one")
		sim.syncUntilIdle()
		sim.a.commit(repo, "mine")
	}, func(sim *simulation, _ *memInode) { sim.drive.commit(repo, "theirs") }, func(sim *simulation, _ *memInode) {
		files := sim.converge()
		sim.require(files[repo+mainBranchRef] == " one theirs" &&
			files["r.conflict-1/.git"+mainBranchRef] == " one mine", "it is mixed")
		sim.b.fsck()
	})
}
