package folder

import (
	"os"
	"testing"

	"dfs/fs/synced"
)

const initOrigin = "git init --template= -b main up; echo 1 >up/Cargo.lock; git -C up add .; git -C up commit -m one; "

func TestFetchMakesNoConflict(t *testing.T) {
	const news = "git -C up commit --allow-empty -m news; git -C up tag v$$; "
	r := newPairFixture(t, "git")
	r.sh(initOrigin + "git clone --template= up a/r")
	r.syncTo(synced.Equal)

	for _, fetch := range []string{"", news, news + "git -C a/r fetch; git -C up commit --allow-empty -m more; "} {
		commit := r.sh("cd a/r; echo 2 >>Cargo.lock; git commit -qam mine; git rev-parse HEAD")
		r.sh(fetch + "git -C b/r fetch")
		r.syncTo(synced.Equal)
		r.requireOutput("find . -name '*conflict*'; diff -r a/r b/r; cd b/r; git fsck --no-dangling; git status -s; "+
			"git rev-parse HEAD origin/main", commit+" "+r.sh("git -C up rev-parse HEAD"))
	}
}

// The fetch finds its objects in the repository, while the other side prunes them.
func TestFetchIsNotMixedWithPruning(t *testing.T) {
	r := newPairFixture(t, "git")
	r.sh(initOrigin +
		"git clone --template= up a/r; git -C up commit --allow-empty -m news; git -C a/r fetch ../../up")
	r.syncTo(synced.Equal)

	r.sh("git -C a/r prune; git -C b/r fetch")
	r.syncTo(synced.Equal)
	r.sh("for r in a/* b/*; do git -C $r fsck; done")
}

func TestWorkTreeInBareRepositorySyncsAsPlainFiles(t *testing.T) {
	r := newPairFixture(t, "git")
	r.sh(initOrigin + "git clone --template= --bare up a/r.git; git -C a/r.git worktree add main")
	r.syncTo(synced.Equal)

	r.sh("echo 2 >a/r.git/main/Cargo.lock; echo 3 >b/r.git/main/other; touch a/r.git/main/.other.swp")
	log, err := os.Create(r.dir + "/a/r.git/main/log")
	r.must(err)
	defer log.Close()

	r.syncTo(synced.Waiting)
	r.requireOutput("ls a; cat a/r.git/main/other; cd b/r.git/main; cat Cargo.lock; ls -A",
		"r.git 3 2 .git Cargo.lock other")

	r.sh("rm -r b/r.git/main a/r.git/main/log")
	r.syncTo(synced.Equal)
	r.syncTo(synced.Equal)
	r.requireOutput("find . -name .other.swp", "./a/r.git/main/.other.swp")
}

// "sync list" gives this advice.
func TestLinkedWorkTreeIsRepairedAfterAConflict(t *testing.T) {
	r := newPairFixture(t, "git")
	r.sh(initOrigin + "git clone --template= up a/r; git -C a/r worktree add ../linked")
	r.syncTo(synced.Equal)

	r.sh("git -C a/linked commit --allow-empty -m mine; git -C b/r commit --allow-empty -m theirs")
	r.syncTo(synced.Equal)

	r.sh("git -C a/r.conflict-1 worktree repair")
	r.requireOutput("git -C a/linked log --format=%s", "mine one")
}
