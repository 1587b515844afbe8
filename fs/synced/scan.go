package synced

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
)

// diffScanner compares both sides with a base. It keeps only the differences in memory, and changes nothing.
type diffScanner struct {
	round           *syncRound
	base            *lastSyncedTree
	unsettledPaths  map[string]error // paths with an intent whose outcome could not be found out
	leftovers       []*tempFile
	ignoredPaths    []string
	dirPathsByInode [2]map[uint64][]string // see findOrigins

	itemCount                  int // see outline.go
	mayUseOutline, usedOutline bool
}

func (r *syncRound) newDiffScanner(b *lastSyncedTree) *diffScanner {
	return &diffScanner{round: r, base: b}
}

// scan returns the item of the top folder. It widens the hints to all that it has looked at.
func (s *diffScanner) scan(hints *subtreesToRescan) *diffItem {
	top := &diffItem{name: ".", base: s.base.top, current: s.round.roots}
	top.holdReason = s.scanDir(top, ".", hints)
	return top
}

// dirListing has entries of a directory on both sides.
type dirListing [2]map[string]FileInfo

// scanDir finds the children of an item that is a directory on at least one side.
func (s *diffScanner) scanDir(dir *diffItem, path string, hints *subtreesToRescan) error {
	if err := context.Cause(s.round.ctx); err != nil {
		return err
	}
	s.widenHints(dir, path, hints)
	list, names, err := s.list(dir, path, hints)
	if err != nil {
		return s.round.stopIfOffline(err)
	}

	dir.inGit = dir.inGit && !dir.isWorkTree(list)
	dir.isGitDir = dir.isGitDir || (!dir.inGit && (list.isGitDir(local) || list.isGitDir(drive)))
	holdReasons := map[string]error{}
	names = slices.DeleteFunc(names, func(name string) bool {
		return !s.isSyncedName(dir, path, name, list, holdReasons)
	})
	names = slices.AppendSeq(names, maps.Keys(holdReasons))
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		it := &diffItem{
			name:       name,
			parent:     dir,
			base:       dir.base.child(name),
			holdReason: holdReasons[name],
			inGit:      dir.isGitDir || dir.inGit,
			current:    [2]FileInfo{list[local][name], list[drive][name]},
		}
		s.noteMovedDir(it, path)
		if it.holdReason == nil && (it.current[local].Kind == Dir || it.current[drive].Kind == Dir) {
			it.holdReason = s.scanDir(it, join(path, name), hints.child(name))
		} else {
			hints.child(name).markAll()
		}

		// Only differences stay in memory, with the directories above them.
		if it.holdReason != nil || len(it.children) > 0 || !it.isUntouched() {
			dir.children = append(dir.children, it)
		}
	}
	s.reduceToOutline(dir)
	return nil
}

// widenHints adds the paths without which the hinted ones cannot be judged.
func (s *diffScanner) widenHints(dir *diffItem, path string, hints *subtreesToRescan) {
	dir.isGitDir = !dir.inGit && (dir.name == gitDir || dir.base.isGitDir())
	if hints.coversAll() {
		return
	}
	if _, stuck := s.round.problems[path]; stuck || dir.isGitDir || !dir.isUntouched() ||
		hints.children[gitHead] != nil {
		hints.markAll()
		return
	}
	for _, name := range sortedKeys(hints.children) {
		if database, suffix := cutSidecar(name); suffix != "" {
			hints.child(database)
		}
	}
	if dir.base.child(gitDir) != absentNode {
		hints.child(gitDir).markAll()
	}
}

// list returns the entries of a directory, and the names to look at. Entries that are merely hinted are Unknown.
func (s *diffScanner) list(
	dir *diffItem, path string, hints *subtreesToRescan,
) (list dirListing, names []string, err error) {
	if hints.coversAll() {
		names = slices.Collect(maps.Keys(dir.base.children))
		for _, side := range sides {
			if dir.current[side].Kind == Dir && err == nil {
				list[side], err = s.round.trees[side].List(path)
				err = onSide(side, err)
			}
		}
	} else {
		list[local] = map[string]FileInfo{}
		for name := range hints.children {
			list[local][name] = FileInfo{Kind: Unknown}
			if dir.base.child(name).kind() != Dir {
				for _, journal := range journalsOf(name) {
					list[local][journal] = FileInfo{Kind: Unknown}
				}
			}
		}
		list[drive] = maps.Clone(list[local])
	}

	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(list[local])), maps.Keys(list[drive]))
	slices.Sort(names)
	return list, slices.Compact(names), err
}

// isSyncedName completes the listing for a name, and reports whether the name is one that is synced. It enters the
// names that must be left alone for now in holdReasons.
func (s *diffScanner) isSyncedName(
	dir *diffItem, dirPath, name string, list dirListing, holdReasons map[string]error,
) bool {
	path := join(dirPath, name)
	inGit := dir.isGitDir || dir.inGit
	if strings.HasPrefix(name, StateDir) {
		for _, side := range sides {
			if list[side][name].Kind != Absent && s.round.ownsTempFile(name) {
				s.leftovers = append(s.leftovers, &tempFile{side: side, path: path, inGit: inGit})
			}
		}
		return false
	}

	database, suffix := cutSidecar(name)
	ignored := !inGit && s.ignores(path)
	if ignored {
		s.ignoredPaths = append(s.ignoredPaths, path)
	}
	if ignored && suffix == "" { // an ignored journal still holds its database
		return false
	}

	if err := s.unsettledPaths[path]; err != nil {
		holdReasons[name] = err
	}
	isSynced := !ignored
	for _, side := range sides {
		info := list[side][name]
		err := error(nil)
		if info.Kind == Unknown {
			info, err = s.round.stat(side, path)
			list[side][name] = info
		}
		if suffix != "" && !inGit {
			var state sqliteJournalState
			if err == nil {
				state, err = s.round.classifySidecar(side, path, info)
			}
			isSynced = isSynced && state == noSidecar
			if (err != nil || state == hotSidecar) && !s.ignores(join(dirPath, database)) {
				holdReasons[database] = cmp.Or(err, onSide(side, errJournal))
			}
		}

		switch {
		case err != nil:
			holdReasons[name] = s.round.stopIfOffline(err)
		case info.Kind == Special:
			holdReasons[name] = onSide(side, errSpecial)
		case info.Kind == Mount:
			holdReasons[name] = onSide(side, errMount)
		case info.Kind == File && inGit && strings.HasSuffix(name, ".lock"):
			holdReasons[name] = onSide(side, gitLockedError(path))
		}
	}
	return isSynced
}
