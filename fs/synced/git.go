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

func isGitDir(kindOf func(name string) Kind) bool {
	return kindOf(gitHead) == File && kindOf("objects") == Dir && kindOf("refs") == Dir
}

func (n *node) isGitDir() bool { return isGitDir(func(name string) Kind { return n.kid(name).kind() }) }

func (l listing) isGitDir(s side) bool {
	return isGitDir(func(name string) Kind { return l[s][name].Kind })
}

// gitParts are the directories of a bare repository: those of git, git-annex, git-lfs and git-svn.
var gitParts = strings.Fields(`annex branches common hooks info lfs logs modules objects rebase-apply rebase-merge refs
	reftable remotes rr-cache sequencer svn worktrees`)

// isWorkTree reports whether a directory inside a git directory has ordinary files. The name counts too, because
// ignored files outlast the removal of their work tree.
func (it *item) isWorkTree(l listing) bool {
	return l[local][gitDir].Kind == File || l[drive][gitDir].Kind == File ||
		(it.parent.git && it.parent.name != gitDir && !slices.Contains(gitParts, it.name))
}

// inInnerWorkTree reports whether a path for which inGitDir holds is known to be in such a work tree.
func (r *round) inInnerWorkTree(s side, name string) bool {
	for dir := path.Dir(name); inGitDir(dir) && path.Base(dir) != gitDir; dir = path.Dir(dir) {
		if link, _ := r.stat(s, join(dir, gitDir)); link.Kind == File {
			return true
		}
	}
	return false
}

// hasPart is has for a git directory, without the work trees inside it.
func (it *item) hasPart(test func(*item) bool) bool {
	return test(it) ||
		(it.held == nil && slices.ContainsFunc(it.kids, func(k *item) bool { return k.inGit && k.hasPart(test) }))
}

// inGitDir judges by the path alone, so it misses bare repositories with unusual names.
func inGitDir(path string) bool { return strings.Contains(path, gitDir+"/") }

func gitLocked(lock string) error { return fmt.Errorf("%w (%s)", errGitLocked, lock) }

// repository is a git directory with differences.
type repository struct {
	git    *item
	failed bool // a step in the git directory has failed, so the later ones must wait
}

// hasPacks reports whether a side has packs. Then the removal of most other files is the work of "git gc".
func (r *repository) hasPacks(s side) bool {
	objects := r.git.kid("objects")
	if objects == nil || objects.now[s].Kind != Dir {
		return false
	}
	if packs := objects.kid("pack"); packs != nil {
		return packs.has(func(it *item) bool { return it.now[s].Kind == File })
	}
	return len(objects.base.kid("pack").kids) > 0
}

// gitDirOf returns the git directory of a work tree or a bare repository, if it has differences.
func gitDirOf(it *item) *item {
	if it.git && it.name != gitDir {
		return it
	}
	if git := it.kid(gitDir); git != nil && git.git {
		return git
	}
	return nil
}

// holdRepositories holds each work tree whose git directory is in use, or is not known completely.
func holdRepositories(top *item) {
	for it := range top.all() {
		if git := gitDirOf(it); git != nil && it.held == nil {
			git.hasPart(func(part *item) bool {
				if part.blocked() {
					it.held = part.held
				}
				return it.held != nil
			})
		}
	}
}

// judgeRepositories decides on the repositories that both sides have changed.
func (p *planner) judgeRepositories(top *item) error {
	for it := range top.all() {
		git := gitDirOf(it)
		if git == nil || it.held != nil || !git.hasOwnFiles(local) || !git.hasOwnFiles(drive) {
			continue
		}
		lacks := func(it *item) bool { return it.now[local].Kind == Absent || it.now[drive].Kind == Absent }
		switch {
		case lacks(it): // the changed repository stays, and all of it
			p.decided[it] = step{op: forget}
		case lacks(git):
			p.decided[git] = step{op: forget}
		case git.hasOnlyFetched(local), git.hasOnlyFetched(drive):
		case it == top:
			return &Pause{RepositoryConflict, "both sides have changed the git repository at the top of the folder",
				"move the local .git out of the folder; the drive's takes its place, and git fetch gets your " +
					"commits from the moved one"}
		default:
			p.decided[it] = step{op: setAside}
		}
	}
	return nil
}

// hasOwnFiles reports whether a side has changed a file of a git directory in a way that the other side has not.
func (it *item) hasOwnFiles(s side) bool {
	return it.hasPart(func(it *item) bool { return it.isOwnFile(s) })
}

func (it *item) isOwnFile(s side) bool {
	return it.held == nil && it.hasBytes() && it.changed(s) && !it.equal()
}

// gitStage returns the stage for a copy or a removal in a git directory. No reference may ever lack its objects, and
// git finds a pack by its index.
func gitStage(op op, path string) stage {
	object := gitObject.MatchString(path)
	index := object && strings.HasSuffix(path, ".idx")
	switch {
	case op == remove && index:
		return removingPackIndexes
	case op == remove && object:
		return removingObjects
	case op == remove:
		return removing
	case index:
		return copyingPackIndexes
	case object:
		return copyingObjects
	}
	return copying
}

// checkRepository fails if git has worked on either side since the scan.
func (r *round) checkRepository(repo *repository) (err error) {
	path := repo.git.path()
	again := &item{name: repo.git.name, base: r.base.find(path)}
	for _, s := range sides {
		again.now[s], err = r.stat(s, path)
		if err != nil {
			return err
		}
	}

	if err := r.scanner(r.base).scanDir(again, path, nil); err != nil {
		return err
	}
	return foreseen(again, repo.git)
}

// checkUnlocked fails if git is about to replace a file. Git may have read the file before it was synced. Then the base
// must not advance, so that both sides count as changed.
func (r *round) checkUnlocked(s side, path string) error {
	lock, err := r.stat(s, path+".lock")
	if lock.Kind == File {
		return on(s, gitLocked(path+".lock"))
	}
	return err
}

// foreseen fails unless an earlier scan has found all the files that a later one finds.
func foreseen(later, earlier *item) error {
	if earlier == nil {
		earlier = &item{}
	}
	if later.blocked() {
		return later.held
	}
	if later.hasBytes() && !(later.now[local].same(earlier.now[local]) && later.now[drive].same(earlier.now[drive])) {
		return errChanged
	}
	for _, kid := range later.kids {
		if err := foreseen(kid, earlier.kid(kid.name)); err != nil && kid.inGit {
			return err
		}
	}
	return nil
}
