package synced

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A directory carries its patterns to a new name. If photos/private is ignored, and photos becomes pictures or a
// conflict copy, the notes get a rule for that name.

var (
	errCarried = newReason("it stays ignored, because its folder had another name",
		"if it should travel, move it into a new folder, or take the pattern off the list")
	errMaybeCarried = newReason("its folder may be a renamed one, in which it was ignored",
		"if it should travel, move it into a new folder; if not, add it to --ignore")
)

// ignores reports whether a path is left alone. The report lists those that the user's patterns do not explain.
func (s *diffScanner) ignores(path string) bool {
	if s.round.ignore.match(path) {
		return true
	}
	for _, rule := range s.round.notes.Carried {
		if !rule.match(path) {
			continue
		}
		reason := errCarried
		if rule.Unsure {
			reason = errMaybeCarried
		}
		if s.round.mayExist(path) {
			s.round.stuckPaths[path] = fmt.Errorf("%w (--ignore %s)", reason, rule.Given)
		}
		return true
	}
	return false
}

// mayExist reports whether a side has a path, or cannot tell.
func (r *syncRound) mayExist(path string) bool {
	return slices.ContainsFunc(sides[:], func(s pairSide) bool {
		_, err := r.trees[s].Stat(path)
		return !isAbsent(err)
	})
}

// rulesIn returns the rules that a directory owes to its path, as counted from that directory.
func (r *syncRound) rulesIn(dir string) (rules ignoreRules) {
	for _, rule := range slices.Concat(r.ignore[len(editorFiles):], r.notes.Carried) {
		if rule.matchesAnywhere() {
			continue
		}
		if between, is := strings.CutPrefix(string(rule.Dir), dir+"/"); is && between != "" {
			rules = append(rules, ignoreRule{
				Given:  rule.Given,
				Dir:    []byte(between),
				Parts:  rule.Parts,
				Unsure: rule.Unsure,
			})
		}
		for _, used := range rule.matchedPartCounts(dir) {
			if used < len(rule.Parts) {
				rules = append(rules, ignoreRule{Given: rule.Given, Parts: rule.Parts[used:], Unsure: rule.Unsure})
			}
		}
	}
	return rules
}

// carryRules gives a directory the rules of its earlier path.
func (r *syncRound) carryRules(from, to string, sure bool) {
	existingRules := r.rulesIn(to)
	for _, rule := range r.rulesIn(from) {
		if slices.ContainsFunc(existingRules, rule.same) {
			continue
		}
		existingRules = append(existingRules, rule)
		if len(rule.Dir) == 0 {
			rule.Unsure = rule.Unsure || (!sure && strings.ContainsAny(rule.Parts[0], "*?["))
		}
		rule.Dir = append([]byte(to+"/"), rule.Dir...)
		r.notes.Carried = append(r.notes.Carried, rule)
	}
}

func (r ignoreRule) same(o ignoreRule) bool {
	return r.Given == o.Given && slices.Equal(r.Dir, o.Dir) && slices.Equal(r.Parts, o.Parts)
}

// ignoreRuleDirLocation is a path at which a directory with rules was. The base may lose the old path of a renamed
// directory before a scan finds the new one.
type ignoreRuleDirLocation struct {
	Side pairSide `json:"side"`
	Ino  uint64   `json:"ino"`
	Path []byte   `json:"path"`
}

// noteMovedDir recognises a directory that has come from another path, and notes those that have come or gone. It notes
// both sides, because a change on one side may take the path out of the base.
func (s *diffScanner) noteMovedDir(it *diffItem, dir string) {
	if it.current[local].same(it.base.info[local]) && it.current[drive].same(it.base.info[drive]) {
		return
	}
	for _, side := range sides {
		current := it.current[side]
		base := it.base.info[side]
		if (current.Kind != Dir && base.Kind != Dir) || !s.round.roots[side].same(s.base.top.info[side]) {
			continue
		}
		if s.dirPathsByInode[side] == nil {
			s.dirPathsByInode[side] = s.findOrigins(side)
		}

		path := join(dir, it.name)
		for _, from := range s.dirPathsByInode[side][current.Ino] {
			if current.Kind == Dir && !current.same(base) && from != path {
				s.round.carryRules(from, path, s.round.hasNameOf(side, path, s.base.find(from)))
			}
		}
		for _, info := range []FileInfo{base, current} {
			if info.Kind == Dir && len(s.round.rulesIn(path)) > 0 && !slices.ContainsFunc(s.round.notes.Seen,
				func(o ignoreRuleDirLocation) bool {
					return o.Ino == info.Ino && o.Side == side && string(o.Path) == path
				}) {
				s.round.notes.Seen = append(s.round.notes.Seen, ignoreRuleDirLocation{side, info.Ino, []byte(path)})
			}
		}
	}
}

// hasNameOf reports whether a directory has an entry of a node. An inode alone proves nothing, as it is used again.
func (r *syncRound) hasNameOf(s pairSide, dir string, n *lastSyncedTreeNode) bool {
	list, _ := r.trees[s].List(dir)
	for name, info := range list {
		if info.sameButRenamed(n.child(name).info[s]) {
			return true
		}
	}
	return false
}

// findOrigins returns the last known paths of the directories that have rules, by inode.
func (s *diffScanner) findOrigins(side pairSide) map[uint64][]string {
	origins := map[uint64][]string{}
	var visit func(string, *lastSyncedTreeNode)
	visit = func(dir string, n *lastSyncedTreeNode) {
		if n.kind() == Dir && (dir == "." || len(s.round.rulesIn(dir)) > 0) {
			origins[n.info[side].Ino] = append(origins[n.info[side].Ino], dir)
			for name, child := range n.children {
				visit(join(dir, name), child)
			}
		}
	}
	visit(".", s.base.top)
	for _, seen := range s.round.notes.Seen {
		if seen.Side == side {
			origins[seen.Ino] = append(origins[seen.Ino], string(seen.Path))
		}
	}
	return origins
}

// carryToConflictCopy comes before a side of the item gets the name of a conflict copy.
func (r *runningSyncStep) carryToConflictCopy(s pairSide, original, name string) error {
	if r.item.current[s].Kind != Dir {
		return nil
	}
	r.round.notesMu.Lock()
	defer r.round.notesMu.Unlock()
	r.round.carryRules(original, name, true)
	r.round.notes.Seen = append(r.round.notes.Seen, ignoreRuleDirLocation{s, r.item.current[s].Ino, []byte(name)})
	return r.round.saveNotes(r.round.trees[local])
}

// pruneCarriedRules drops the rules of directories that are gone, unless a problem may hide their new names.
func (r *syncRound) pruneCarriedRules() {
	for _, problem := range r.problems {
		if mayHideChanges(problem.err) && !isSkipped(problem.err) && !errors.Is(problem.err, errMaybeCarried) {
			return
		}
	}
	r.notes.Seen = slices.DeleteFunc(r.notes.Seen, func(s ignoreRuleDirLocation) bool {
		_, unsettled := r.base.intents[string(s.Path)] // after a rename, a failed rmdir looks as if it had succeeded
		return !unsettled
	})
	r.notes.Carried = slices.DeleteFunc(r.notes.Carried, func(u ignoreRule) bool {
		dir := path.Clean(string(u.Dir))
		return r.base.find(dir) == absentNode && !r.mayExist(dir)
	})
}
