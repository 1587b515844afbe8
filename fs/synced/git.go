package synced

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	gitDir   = ".git"
	gitHead  = "HEAD"
	gitIndex = "index"
)

// gitObject matches loose objects and packs, also those of submodules and of LFS.
var gitObject = regexp.MustCompile(`(^|/)objects/([0-9a-f]{2}/|pack/pack-)`)

func isGitDir(kindOf func(name string) FileKind) bool {
	return kindOf(gitHead) == File && kindOf("objects") == Dir && kindOf("refs") == Dir
}

func (n *lastSyncedTreeNode) isGitDir() bool {
	return isGitDir(func(name string) FileKind { return n.child(name).kind() })
}

func (l dirListing) isGitDir(s pairSide) bool {
	return isGitDir(func(name string) FileKind { return l[s][name].Kind })
}

// gitSubdirs are the directories of a bare repository: those of git, git-annex, git-lfs and git-svn.
var gitSubdirs = strings.Fields(
	`annex branches common hooks info lfs logs modules objects rebase-apply rebase-merge refs
	reftable remotes rr-cache sequencer svn worktrees`)

// isWorkTree reports whether a directory inside a git directory has ordinary files. The name counts too, because
// ignored files outlast the removal of their work tree.
func (it *diffItem) isWorkTree(l dirListing) bool {
	return l[local][gitDir].Kind == File || l[drive][gitDir].Kind == File ||
		(it.parent.isGitDir && it.parent.name != gitDir && !slices.Contains(gitSubdirs, it.name))
}

// inInnerWorkTree reports whether a path for which inGitDir holds is known to be in such a work tree.
func (r *syncRound) inInnerWorkTree(s pairSide, name string) bool {
	for dir := path.Dir(name); inGitDir(dir) && path.Base(dir) != gitDir; dir = path.Dir(dir) {
		if link, _ := r.stat(s, join(dir, gitDir)); link.Kind == File {
			return true
		}
	}
	return false
}

// anyGitPart is anyBelow for a git directory, without the work trees inside it.
func (it *diffItem) anyGitPart(test func(*diffItem) bool) bool {
	return test(it) ||
		(it.holdReason == nil && slices.ContainsFunc(it.children, func(k *diffItem) bool {
			return k.inGit && k.anyGitPart(test)
		}))
}

// inGitDir judges by the path alone, so it misses bare repositories with unusual names.
func inGitDir(path string) bool { return strings.Contains(path, gitDir+"/") }

func gitLockedError(lock string) error { return fmt.Errorf("%w (%s)", errGitLocked, lock) }

// gitRepo is a git directory with differences.
type gitRepo struct {
	dir    *diffItem
	failed bool // a step in the git directory has failed, so the later ones must wait
}

// hasPacks reports whether a side has packs. Then the removal of most other files is the work of "git gc".
func (r *gitRepo) hasPacks(s pairSide) bool {
	objects := r.dir.child("objects")
	if objects == nil || objects.current[s].Kind != Dir {
		return false
	}
	if packs := objects.child("pack"); packs != nil {
		return packs.anyBelow(func(it *diffItem) bool { return it.current[s].Kind == File })
	}
	return len(objects.base.child("pack").children) > 0
}

// gitDirOf returns the git directory of a work tree or a bare repository, if it has differences.
func gitDirOf(it *diffItem) *diffItem {
	if it.isGitDir && it.name != gitDir {
		return it
	}
	if git := it.child(gitDir); git != nil && git.isGitDir {
		return git
	}
	return nil
}

// holdRepositories holds each work tree whose git directory is in use, or is not known completely.
func holdRepositories(top *diffItem) {
	for it := range top.subtree() {
		if git := gitDirOf(it); git != nil && it.holdReason == nil {
			git.anyGitPart(func(part *diffItem) bool {
				if part.isBlocked() {
					it.holdReason = part.holdReason
				}
				return it.holdReason != nil
			})
		}
	}
}

// decideRepoConflicts decides on the repositories that both sides have changed.
func (p *planner) decideRepoConflicts(top *diffItem) error {
	for it := range top.subtree() {
		git := gitDirOf(it)
		if git == nil || it.holdReason != nil || !git.hasOwnChanges(local) || !git.hasOwnChanges(drive) {
			continue
		}
		absentOnOneSide := func(it *diffItem) bool {
			return it.current[local].Kind == Absent || it.current[drive].Kind == Absent
		}
		switch {
		case absentOnOneSide(it): // the changed repository stays, and all of it
			p.decidedSteps[it] = planStep{op: opForget}
		case absentOnOneSide(git):
			p.decidedSteps[git] = planStep{op: opForget}
		case git.hasOnlyFetched(local), git.hasOnlyFetched(drive):
		case it == top:
			return topConflictError(git == top)
		default:
			p.decidedSteps[it] = planStep{op: opSetAside}
		}
	}
	return nil
}

// topConflictError pauses a pair whose top folder is the repository, because no conflict copy fits beside that. Its
// commands set the local repository aside, and fetch the branches from there. The -T keeps an earlier one whole.
func topConflictError(isBare bool) error {
	setAside := "mv -T DIR/.git DIR.mine.git"
	if isBare {
		setAside = "mv -T DIR DIR.mine.git && mkdir DIR"
	}
	return &PauseError{RepositoryConflict, "both sides have changed the git repository at the top of the folder",
		"take the drive's repository, and get your branches as mine/NAME: " + setAside +
			" && dfsctl sync resume DIR --keep && git -C DIR fetch DIR.mine.git '+refs/heads/*:refs/remotes/mine/*'"}
}

// hasOwnChanges reports whether a side has changed a file of a git directory in a way that the other side has not.
func (it *diffItem) hasOwnChanges(s pairSide) bool {
	return it.anyGitPart(func(it *diffItem) bool { return it.isOwnChange(s) })
}

func (it *diffItem) isOwnChange(s pairSide) bool {
	return it.holdReason == nil && it.hasBytes() && it.changed(s) && !it.sidesEqual()
}

// gitStage returns the stage for a copy or a removal in a git directory. No reference may ever lack its objects, and
// git finds a pack by its index.
func gitStage(op stepOp, path string) planStage {
	object := gitObject.MatchString(path)
	index := object && strings.HasSuffix(path, ".idx")
	switch {
	case op == opRemove && index:
		return stageRemovePackIndexes
	case op == opRemove && object:
		return stageRemoveObjects
	case op == opRemove:
		return stageRemove
	case index:
		return stageCopyPackIndexes
	case object:
		return stageCopyObjects
	}
	return stageCopy
}

// checkRepository fails if git has worked on either side since the scan.
func (r *syncRound) checkRepository(repo *gitRepo) (err error) {
	path := repo.dir.path()
	rescanned := &diffItem{name: repo.dir.name, base: r.base.find(path)}
	for _, s := range sides {
		rescanned.current[s], err = r.stat(s, path)
		if err != nil {
			return err
		}
	}

	if err := r.newDiffScanner(r.base).scanDir(rescanned, path, nil); err != nil {
		return err
	}
	return checkNoNewFiles(rescanned, repo.dir)
}

// checkUnlocked fails if git is about to replace a file. Git may have read the file before it was synced. Then the base
// must not advance, so that both sides count as changed.
func (r *syncRound) checkUnlocked(s pairSide, path string) error {
	lock, err := r.stat(s, path+".lock")
	if lock.Kind == File {
		return onSide(s, gitLockedError(path+".lock"))
	}
	return err
}

// checkNoNewFiles fails unless an earlier scan has found all the files that a later one finds.
func checkNoNewFiles(later, earlier *diffItem) error {
	if earlier == nil {
		earlier = &diffItem{}
	}
	if later.isBlocked() {
		return later.holdReason
	}
	if later.hasBytes() &&
		!(later.current[local].same(earlier.current[local]) && later.current[drive].same(earlier.current[drive])) {
		return errChanged
	}
	for _, child := range later.children {
		if err := checkNoNewFiles(child, earlier.child(child.name)); err != nil && child.inGit {
			return err
		}
	}
	return nil
}
