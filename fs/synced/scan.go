package synced

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
)

// scanner compares both sides with a base. It keeps only the differences in memory, and changes nothing.
type scanner struct {
	r         *round
	base      *base
	unsettled map[string]error // paths with an intent whose outcome could not be found out
	leftovers []*leftover
	ignored   []string
	origins   [2]map[uint64][]string // see findOrigins

	items                int // see outline.go
	mayAbridge, abridged bool
}

func (r *round) scanner(b *base) *scanner { return &scanner{r: r, base: b} }

// scan returns the item of the top folder. It widens the hints to all that it has looked at.
func (s *scanner) scan(h *hints) *item {
	top := &item{name: ".", base: s.base.top, now: s.r.roots}
	top.held = s.scanDir(top, ".", h)
	return top
}

// listing has entries of a directory on both sides.
type listing [2]map[string]Info

// scanDir finds the kids of an item that is a directory on at least one side.
func (s *scanner) scanDir(dir *item, path string, h *hints) error {
	if err := context.Cause(s.r.ctx); err != nil {
		return err
	}
	s.widen(dir, path, h)
	list, names, err := s.list(dir, path, h)
	if err != nil {
		return s.r.noticed(err)
	}

	dir.inGit = dir.inGit && !dir.isWorkTree(list)
	dir.git = dir.git || (!dir.inGit && (list.isGitDir(local) || list.isGitDir(drive)))
	held := map[string]error{}
	names = slices.DeleteFunc(names, func(name string) bool { return !s.travels(dir, path, name, list, held) })
	names = slices.AppendSeq(names, maps.Keys(held))
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		it := &item{name: name, parent: dir, base: dir.base.kid(name), held: held[name], inGit: dir.git || dir.inGit,
			now: [2]Info{list[local][name], list[drive][name]}}
		s.carryInto(it, path)
		if it.held == nil && (it.now[local].Kind == Dir || it.now[drive].Kind == Dir) {
			it.held = s.scanDir(it, join(path, name), h.kid(name))
		} else {
			h.kid(name).widen()
		}
		if it.held != nil || len(it.kids) > 0 || !it.untouched() {
			dir.kids = append(dir.kids, it)
		}
	}
	s.abridge(dir)
	return nil
}

// widen adds the paths without which the hinted ones cannot be judged.
func (s *scanner) widen(dir *item, path string, h *hints) {
	dir.git = !dir.inGit && (dir.name == gitDir || dir.base.isGitDir())
	if h.whole() {
		return
	}
	if _, stuck := s.r.problems[path]; stuck || dir.git || !dir.untouched() || h.kids[gitHead] != nil {
		h.widen()
		return
	}
	for _, name := range sortedKeys(h.kids) {
		if database, suffix := cutSidecar(name); suffix != "" {
			h.kid(database)
		}
	}
	if dir.base.kid(gitDir) != nothing {
		h.kid(gitDir).widen()
	}
}

// list returns the entries of a directory, and the names to look at. Entries that are merely hinted are Unknown.
func (s *scanner) list(dir *item, path string, h *hints) (list listing, names []string, err error) {
	if h.whole() {
		names = slices.Collect(maps.Keys(dir.base.kids))
		for _, side := range sides {
			if dir.now[side].Kind == Dir && err == nil {
				list[side], err = s.r.trees[side].List(path)
				err = on(side, err)
			}
		}
	} else {
		list[local] = map[string]Info{}
		for name := range h.kids {
			list[local][name] = Info{Kind: Unknown}
			if dir.base.kid(name).kind() != Dir {
				for _, journal := range journalsOf(name) {
					list[local][journal] = Info{Kind: Unknown}
				}
			}
		}
		list[drive] = maps.Clone(list[local])
	}

	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(list[local])), maps.Keys(list[drive]))
	slices.Sort(names)
	return list, slices.Compact(names), err
}

// travels completes the listing for a name, and reports whether the name is one that is synced. It enters the names
// that must be left alone for now in held.
func (s *scanner) travels(dir *item, dirPath, name string, list listing, held map[string]error) bool {
	path := join(dirPath, name)
	inGit := dir.git || dir.inGit
	if strings.HasPrefix(name, StateDir) {
		for _, side := range sides {
			if list[side][name].Kind != Absent && s.r.owns(name) {
				s.leftovers = append(s.leftovers, &leftover{side: side, path: path, inGit: inGit})
			}
		}
		return false
	}

	database, suffix := cutSidecar(name)
	ignored := !inGit && s.ignores(path)
	if ignored {
		s.ignored = append(s.ignored, path)
	}
	if ignored && suffix == "" { // an ignored journal still holds its database
		return false
	}

	if err := s.unsettled[path]; err != nil {
		held[name] = err
	}
	travels := !ignored
	for _, side := range sides {
		info := list[side][name]
		err := error(nil)
		if info.Kind == Unknown {
			info, err = s.r.stat(side, path)
			list[side][name] = info
		}
		if suffix != "" && !inGit {
			var is sidecar
			if err == nil {
				is, err = s.r.sidecar(side, path, info)
			}
			travels = travels && is == noSidecar
			if (err != nil || is == hotSidecar) && !s.ignores(join(dirPath, database)) {
				held[database] = cmp.Or(err, on(side, errJournal))
			}
		}

		switch {
		case err != nil:
			held[name] = s.r.noticed(err)
		case info.Kind == Special:
			held[name] = on(side, errSpecial)
		case info.Kind == Mount:
			held[name] = on(side, errMount)
		case info.Kind == File && inGit && strings.HasSuffix(name, ".lock"):
			held[name] = on(side, gitLocked(path))
		}
	}
	return travels
}
