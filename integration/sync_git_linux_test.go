package integration

import (
	"testing"

	"dfs/integration/harness"
)

// startAnnsGitLaptop is startAnnsLaptop with a git that knows Ann.
func startAnnsGitLaptop(t *testing.T) homeUser {
	harness.NeedProgram(t, "git", "git")
	_, ann := startAnnsLaptop(t)
	ann.run("git config --global user.name Ann; git config --global user.email ann@example.com", 0)
	return ann
}

func TestSyncGoesOnAfterGitHasTidiedTheDrivesFolder(t *testing.T) {
	ann := startAnnsGitLaptop(t)
	ann.run(`git init -b main p; echo one >p/a; git -C p add -A; git -C p commit -m one
		dfsctl sync add p $D/ann/p`, 0)

	ann.run(`cd $D/ann/p; touch b; git stash -u; touch c; git clean -fd; git add -A; echo "[$(git status -s)]"
		dfsctl sync run --once`, 0, "[]", "is equal")

	// The removal of the marker must not count as the last one in the folder.
	ann.run("rm $D/ann/p/a; dfsctl sync remove p; echo has $(ls -A $D/ann/p) only", 0, "has .git only")
	ann.run("dfsctl trash restore $D/ann/p; echo has $(ls -A $D/ann/p) only", 0, "has .git a only")
}

func TestSyncAdviceKeepsTheCommitsOfBothSides(t *testing.T) {
	ann := startAnnsGitLaptop(t)
	const followAdvice = `dfsctl sync run --once | sed -n 's/.*next: .*NAME: //p' >advice; sh -e advice; `
	ann.run(`git init -b main 'my p'; echo one >'my p/a'; git -C my* add -A; git -C my* commit -m one
		git clone --bare my* bare; dfsctl sync add my* $D/ann/p`, 0)

	ann.run(`echo mine >'my p/b'; git -C my* add -A; git -C my* commit -m mine; git -C my* push ../bare main:main
		cd $D/ann/p; echo theirs >c; git add -A; git commit -m theirs; cd
		`+followAdvice+`cd 'my p'; git stash -u; git merge --no-edit mine/main; echo has $(cat a b c)
		dfsctl sync run --once`, 0, "has one mine theirs", "is equal")

	ann.run(`dfsctl sync add bare $D/ann/bare; git -C bare branch here main; git -C $D/ann/bare branch there main~
		`+followAdvice+`echo $(git -C bare for-each-ref --format='%(refname:short)')`,
		0, "main there mine/here mine/main")
}
