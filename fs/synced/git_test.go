package synced

import (
	"maps"
	"strings"
	"testing"
)

// In these repositories a branch lists its commits, and each commit is one object. Package folder tests the real git.

const branch = "/refs/heads/main"

func (p *place) commit(git, id string) {
	if p.find(git) == nil {
		p.write(git+"/HEAD", "ref")
	}
	p.write(git+"/objects/ab/"+id, id)
	p.write(git+branch, p.files()[git+branch]+" "+id)
}

func (p *place) repack(git string) {
	p.write(git+"/objects/pack/pack-1.pack", p.files()[git+branch])
	p.write(git+"/objects/pack/pack-1.idx", "index")
	p.remove(git + "/objects/ab")
}

// fsck returns the commits of all branches.
func (p *place) fsck() (commits string) {
	files := p.files()
	for name, list := range files {
		git, _, is := strings.Cut(name, branch)
		for id := range strings.FieldsSeq(list) {
			pack := git + "/objects/pack/pack-1"
			packed := files[pack+".idx"] != "" && strings.Contains(files[pack+".pack"], id)
			p.w.require(!is || packed || files[git+"/objects/ab/"+id] == id, "%s lacks %s", p.name, id)
			if is {
				commits += " " + id
			}
		}
	}
	return commits
}

func TestRepositoryIsSoundAtEveryCall(t *testing.T) {
	t.Parallel()
	atCalls(t, 1, longStride, append([]accident{{"another round", otherRound}}, faults[2:4]...), func(w *world) {
		w.a.commit("bare", "one")
		w.settle()
		w.a.commit("bare", "two")
		w.a.repack("bare")
		w.a.commit("bare", "three")
		clear(w.saved)
	}, func(w *world) {
		w.drive.fsck()
		w.b.fsck()
		want := w.a.files()
		w.require(maps.Equal(w.converge(), want), "the repository has changed")
	})
}

func TestCommitAtAnyCallIsKept(t *testing.T) {
	const git = "r/.git"
	locked := false
	begin := accident{"git locks the branch", func(w *world, _ *call) {
		w.drive.write(git+"/objects/ab/theirs", "theirs")
		w.drive.write(git+branch+".lock", w.drive.find(git+branch).data+" theirs")
		locked = true
	}}

	atCalls(t, 1, longStride, []accident{begin}, func(w *world) {
		w.a.commit(git, "one")
		w.settle()
		w.a.commit(git, "mine")
		locked = false
	}, func(w *world) {
		w.settle()
		if !locked {
			return
		}

		w.a.isStuck("r", "lock file")
		w.drive.remove(git + branch)
		w.drive.move(git+branch+".lock", git+branch)

		w.converge()
		commits := w.b.fsck()
		w.require(strings.Contains(commits, "mine") && strings.Contains(commits, "theirs"), "only %s is left", commits)
	})
}

func TestChangedRepositoryOutlastsItsRemoval(t *testing.T) {
	for _, removed := range []string{"d", "d/r/.git"} {
		w := worldWith(t, "d/r/f", "1")
		w.a.commit("d/r/.git", "one")
		w.settle()
		w.drive.remove(removed)
		w.a.commit("d/r/.git", "two")
		want := w.a.files()
		w.require(maps.Equal(w.converge(), want), "parts are missing")
	}
}

func TestRepositoryAtTheTopPauses(t *testing.T) {
	w := worldWith(t)
	w.a.commit(gitDir, "one")
	w.settle()
	w.a.commit(gitDir, "mine")
	w.drive.commit(gitDir, "theirs")
	w.a.pauses(RepositoryConflict)
	w.a.remove(gitDir) // the cure
	w.converge()
	w.require(w.a.fsck() == " one theirs", "the drive's repository has not arrived")
}

func TestRepackingIsNoMassRemoval(t *testing.T) {
	w := worldWith(t, manyFiles(".git/objects/ab", 2*guardedFilesMin)...)
	w.begin(".git/objects/pack/pack-1.idx", "index")
	w.a.remove(".git/objects/ab")
	w.converge()
}

func FuzzHashIndex(f *testing.F) {
	for _, version := range "\x02\x04" {
		f.Add([]byte("DIRC\x00\x00\x00" + string(version) + "\x00\x00\x00\x01" + string(make([]byte, 84))))
	}
	f.Fuzz(func(_ *testing.T, b []byte) { hashIndex(b) })
}

func TestRepositoryThatChangesDuringTheCopyIsNotMixed(t *testing.T) {
	w := worldWith(t, "r/f", "1")
	w.a.commit("r/.git", "one")
	w.settle()

	w.a.write("r/f", "2")
	w.a.commit("r/.git", "mine")
	w.before(func(c *call) bool { return c.op == "create" }, func(*call) { w.drive.write("r/.git/HEAD", "other") })
	w.a.round()

	files := w.converge()
	w.require(files["r/f"] == "1" && files["r/.git"+branch] == " one" && files["r.conflict-1/f"] == "2", "it is mixed")
}

func TestDisplacedBranchComesBackAfterAFault(t *testing.T) {
	const git = "r/.git"
	afterRace(t, git+branch, func(w *world) {
		w.a.commit(git, "one")
		w.settle()
		w.a.commit(git, "mine")
	}, func(w *world, _ *inode) { w.drive.commit(git, "theirs") }, func(w *world, _ *inode) {
		files := w.converge()
		w.require(files[git+branch] == " one theirs" && files["r.conflict-1/.git"+branch] == " one mine", "it is mixed")
		w.b.fsck()
	})
}
