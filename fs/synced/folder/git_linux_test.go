package folder

import (
	"os"
	"testing"

	"dfs/fs/synced"
)

const initOrigin = "git init --template= -b main up; echo 1 >up/Cargo.lock; git -C up add .; git -C up commit -m one; "

func TestFetchMakesNoConflict(t *testing.T) {
	const commitUpstream = "git -C up commit --allow-empty -m news; git -C up tag v$$; "
	f := newPairFixture(t, "git")
	f.sh(initOrigin + "git clone --template= up a/r")
	f.syncExpecting(synced.Equal)

	for _, prelude := range []string{
		"",
		commitUpstream,
		commitUpstream + "git -C a/r fetch; git -C up commit --allow-empty -m more; ",
	} {
		commit := f.sh("cd a/r; echo 2 >>Cargo.lock; git commit -qam mine; git rev-parse HEAD")
		f.sh(prelude + "git -C b/r fetch")
		f.syncExpecting(synced.Equal)
		f.requireOutput("find . -name '*conflict*'; diff -r a/r b/r; cd b/r; git fsck --no-dangling; git status -s; "+
			"git rev-parse HEAD origin/main", commit+" "+f.sh("git -C up rev-parse HEAD"))
	}
}

// The fetch finds its objects in the repository, while the other side prunes them.
func TestFetchIsNotMixedWithPruning(t *testing.T) {
	f := newPairFixture(t, "git")
	f.sh(initOrigin +
		"git clone --template= up a/r; git -C up commit --allow-empty -m news; git -C a/r fetch ../../up")
	f.syncExpecting(synced.Equal)

	f.sh("git -C a/r prune; git -C b/r fetch")
	f.syncExpecting(synced.Equal)
	f.sh("for r in a/* b/*; do git -C $r fsck; done")
}

func TestWorkTreeInBareRepositorySyncsAsPlainFiles(t *testing.T) {
	f := newPairFixture(t, "git")
	f.sh(initOrigin + "git clone --template= --bare up a/r.git; git -C a/r.git worktree add main")
	f.syncExpecting(synced.Equal)

	f.sh("echo 2 >a/r.git/main/Cargo.lock; echo 3 >b/r.git/main/other; touch a/r.git/main/.other.swp")
	log, err := os.Create(f.dir + "/a/r.git/main/log")
	f.must(err)
	defer log.Close()

	f.syncExpecting(synced.Waiting)
	f.requireOutput("ls a; cat a/r.git/main/other; cd b/r.git/main; cat Cargo.lock; ls -A",
		"r.git 3 2 .git Cargo.lock other")

	f.sh("rm -r b/r.git/main a/r.git/main/log")
	f.syncExpecting(synced.Equal)
	f.syncExpecting(synced.Equal)
	f.requireOutput("find . -name .other.swp", "./a/r.git/main/.other.swp")
}

// "sync list" gives this advice.
func TestLinkedWorkTreeIsRepairedAfterAConflict(t *testing.T) {
	f := newPairFixture(t, "git")
	f.sh(initOrigin + "git clone --template= up a/r; git -C a/r worktree add ../linked")
	f.syncExpecting(synced.Equal)

	f.sh("git -C a/linked commit --allow-empty -m mine; git -C b/r commit --allow-empty -m theirs")
	f.syncExpecting(synced.Equal)

	f.sh("git -C a/r.conflict-1 worktree repair")
	f.requireOutput("git -C a/linked log --format=%s", "mine one")
}

const initTopRepository = "git init --template= -b main a; echo 1 >a/f; git -C a add -A; git -C a commit -m one; "

func TestGitLeavesTheMarkerAlone(t *testing.T) {
	f := newPairFixture(t, "git")
	f.sh(initTopRepository)
	f.syncExpecting(synced.Equal)

	for _, side := range []string{"a", "b"} {
		for _, command := range []string{"stash -u", "clean -fd", "add -A"} {
			f.requireOutput("cd "+side+"; git "+command+" >/dev/null; git status -s", "")
			f.syncExpecting(synced.Equal)
		}
	}
}

func TestCommittedMarkerOfAnOlderVersionCausesNoPause(t *testing.T) {
	f := newPairFixture(t, "git")
	f.sh(initTopRepository)
	f.syncExpecting(synced.Equal)
	f.sh("cd b; mv .dfs-sync-*.marker/.dfs-sync-* .; rm -r .dfs-sync-*.marker; git add -A; git commit -m marker")
	f.syncExpecting(synced.Equal)

	f.sh("git -C b reset --hard; echo 2 >a/g")
	f.syncExpecting(synced.Equal)

	f.requireOutput("cat b/g", "2")
}
