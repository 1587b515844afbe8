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
	if s.r.ignore.match(path) {
		return true
	}
	for _, u := range s.r.notes.Carried {
		if !u.match(path) {
			continue
		}
		why := errCarried
		if u.Unsure {
			why = errMaybeCarried
		}
		if s.r.mayExist(path) {
			s.r.stuck[path] = fmt.Errorf("%w (--ignore %s)", why, u.Given)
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
func (r *syncRound) rulesIn(dir string) (in ignoreRules) {
	for _, u := range slices.Concat(r.ignore[len(editorFiles):], r.notes.Carried) {
		if u.matchesAnywhere() {
			continue
		}
		if between, is := strings.CutPrefix(string(u.Dir), dir+"/"); is && between != "" {
			in = append(in, ignoreRule{Given: u.Given, Dir: []byte(between), Parts: u.Parts, Unsure: u.Unsure})
		}
		for _, used := range u.progress(dir) {
			if used < len(u.Parts) {
				in = append(in, ignoreRule{Given: u.Given, Parts: u.Parts[used:], Unsure: u.Unsure})
			}
		}
	}
	return in
}

// carryRules gives a directory the rules of its earlier path.
func (r *syncRound) carryRules(from, to string, sure bool) {
	has := r.rulesIn(to)
	for _, u := range r.rulesIn(from) {
		if slices.ContainsFunc(has, u.same) {
			continue
		}
		has = append(has, u)
		if len(u.Dir) == 0 {
			u.Unsure = u.Unsure || (!sure && strings.ContainsAny(u.Parts[0], "*?["))
		}
		u.Dir = append([]byte(to+"/"), u.Dir...)
		r.notes.Carried = append(r.notes.Carried, u)
	}
}

func (r ignoreRule) same(o ignoreRule) bool {
	return r.Given == o.Given && slices.Equal(r.Dir, o.Dir) && slices.Equal(r.Parts, o.Parts)
}

// dirSighting is a path at which a directory with rules was. The base may lose the old path of a renamed directory
// before a scan finds the new one.
type dirSighting struct {
	Side pairSide `json:"side"`
	Ino  uint64   `json:"ino"`
	Path []byte   `json:"path"`
}

// noteMovedDir recognises a directory that has come from another path, and notes those that have come or gone. It notes
// both sides, because a change on one side may take the path out of the base.
func (s *diffScanner) noteMovedDir(it *diffItem, dir string) {
	if it.now[local].same(it.base.info[local]) && it.now[drive].same(it.base.info[drive]) {
		return
	}
	for _, side := range sides {
		now := it.now[side]
		was := it.base.info[side]
		if (now.Kind != Dir && was.Kind != Dir) || !s.r.roots[side].same(s.base.top.info[side]) {
			continue
		}
		if s.origins[side] == nil {
			s.origins[side] = s.findOrigins(side)
		}

		path := join(dir, it.name)
		for _, from := range s.origins[side][now.Ino] {
			if now.Kind == Dir && !now.same(was) && from != path {
				s.r.carryRules(from, path, s.r.hasNameOf(side, path, s.base.find(from)))
			}
		}
		for _, info := range []FileInfo{was, now} {
			if info.Kind == Dir && len(s.r.rulesIn(path)) > 0 && !slices.ContainsFunc(s.r.notes.Seen,
				func(o dirSighting) bool { return o.Ino == info.Ino && o.Side == side && string(o.Path) == path }) {
				s.r.notes.Seen = append(s.r.notes.Seen, dirSighting{side, info.Ino, []byte(path)})
			}
		}
	}
}

// hasNameOf reports whether a directory has an entry of a node. An inode alone proves nothing, as it is used again.
func (r *syncRound) hasNameOf(s pairSide, dir string, n *baseNode) bool {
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
	var visit func(string, *baseNode)
	visit = func(dir string, n *baseNode) {
		if n.kind() == Dir && (dir == "." || len(s.r.rulesIn(dir)) > 0) {
			origins[n.info[side].Ino] = append(origins[n.info[side].Ino], dir)
			for name, kid := range n.children {
				visit(join(dir, name), kid)
			}
		}
	}
	visit(".", s.base.top)
	for _, seen := range s.r.notes.Seen {
		if seen.Side == side {
			origins[seen.Ino] = append(origins[seen.Ino], string(seen.Path))
		}
	}
	return origins
}

// carryToConflictCopy comes before a side of the item gets the name of a conflict copy.
func (j *stepJob) carryToConflictCopy(s pairSide, of, name string) error {
	if j.item.now[s].Kind != Dir {
		return nil
	}
	j.r.notesMu.Lock()
	defer j.r.notesMu.Unlock()
	j.r.carryRules(of, name, true)
	j.r.notes.Seen = append(j.r.notes.Seen, dirSighting{s, j.item.now[s].Ino, []byte(name)})
	return j.r.saveNotes(j.r.trees[local])
}

// pruneCarried drops the rules of directories that are gone, unless a problem may hide their new names.
func (r *syncRound) pruneCarried() {
	for _, pr := range r.problems {
		if mayHideChanges(pr.err) && !isSkipped(pr.err) && !errors.Is(pr.err, errMaybeCarried) {
			return
		}
	}
	r.notes.Seen = slices.DeleteFunc(r.notes.Seen, func(s dirSighting) bool {
		_, unsettled := r.base.intents[string(s.Path)] // after a rename, a failed rmdir looks as if it had succeeded
		return !unsettled
	})
	r.notes.Carried = slices.DeleteFunc(r.notes.Carried, func(u ignoreRule) bool {
		dir := path.Clean(string(u.Dir))
		return r.base.find(dir) == absentNode && !r.mayExist(dir)
	})
}
