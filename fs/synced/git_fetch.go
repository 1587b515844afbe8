package synced

import (
	"regexp"
	"strings"
)

// Editors run "git fetch" by themselves. It adds objects and tags, and rewrites git's records of other repositories.
// None of that is a person's work, and the next fetch would bring it again.

const fetchHead = "FETCH_HEAD"

// These match paths in a git directory, also those of submodules and linked work trees.
var (
	remoteRecord = regexp.MustCompile(`^((modules|worktrees)/.+/)?(` + fetchHead + `$|(logs/)?refs/remotes/)`)
	gitTag       = regexp.MustCompile(`^(modules/.+/)?refs/tags/`)
)

// pathInGit returns the path of an item within its git directory, or "" if it is in none.
func (it *diffItem) pathInGit() string {
	if !it.inGit {
		return ""
	}
	return strings.TrimPrefix(it.parent.pathInGit()+"/"+it.name, "/")
}

// recordsRemote reports whether a file only describes another repository. If both sides change it, the drive's wins.
func (it *diffItem) recordsRemote() bool {
	path := it.pathInGit()
	return remoteRecord.MatchString(path) && !strings.Contains(path, "refs/heads/") &&
		it.current[local].Kind != Dir && it.current[drive].Kind != Dir
}

// hasOnlyFetched reports whether a fetch explains all changes of a side in a git directory, and these fit to the
// changes of the other side.
func (it *diffItem) hasOnlyFetched(s pairSide) bool {
	pruned := it.anyGitPart(func(it *diffItem) bool {
		return it.isOwnChange(s.other()) && it.current[s.other()].Kind == Absent &&
			gitObject.MatchString(it.pathInGit())
	})
	return !it.anyGitPart(func(it *diffItem) bool {
		if !it.isOwnChange(s) {
			return false
		}
		path := it.pathInGit()
		added := it.base == absentNode && it.current[s.other()].Kind == Absent
		fetched := it.recordsRemote() || (added && (gitObject.MatchString(path) || gitTag.MatchString(path)))
		return !fetched || (pruned && it.name != fetchHead) // the fetched commits may need the removed objects
	})
}
