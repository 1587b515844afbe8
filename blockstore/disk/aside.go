package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Damaged files move into a numbered directory inside their own directory, which may be a mount point.
const (
	damagedPrefix = "damaged-" // DropQuarantined removes these
	keptPrefix    = "kept-"    // only a person removes these
)

// quarantineDir is one such directory.
type quarantineDir struct {
	path      string
	number    int
	permanent bool
}

func listQuarantineDirs(dir string) (dirs []quarantineDir, err error) {
	entries, err := ReadOnlyDir(dir).Entries()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		for _, prefix := range []string{damagedPrefix, keptPrefix} {
			text, ok := strings.CutPrefix(e.Name(), prefix)
			if n, err := strconv.Atoi(text); ok && err == nil && e.IsDir() {
				dirs = append(dirs, quarantineDir{filepath.Join(dir, e.Name()), n, prefix == keptPrefix})
			}
		}
	}
	slices.SortFunc(dirs, func(a, b quarantineDir) int { return a.number - b.number })
	return dirs, err
}

// QuarantineDirs returns the paths of the directories with files that were put aside in dir, the oldest first.
func QuarantineDirs(dir string) (paths []string) {
	dirs, _ := listQuarantineDirs(dir) // a directory that cannot be listed offers none
	for _, a := range dirs {
		paths = append(paths, a.path)
	}
	return paths
}

// HasDamaged reports whether DropQuarantined has anything to remove in dir.
func HasDamaged(dir string) bool {
	dirs, _ := listQuarantineDirs(dir)
	return slices.ContainsFunc(dirs, func(a quarantineDir) bool { return !a.permanent })
}

// Quarantine moves files or directories of dir into a new directory there, in the given order, and returns its path. It
// does nothing if there are no names.
func Quarantine(dir string, names ...string) (string, error) {
	return moveToQuarantine(dir, damagedPrefix, names)
}

// QuarantineForGood is Quarantine for files that nothing will replace. DropQuarantined leaves them.
func QuarantineForGood(dir string, names ...string) (string, error) {
	return moveToQuarantine(dir, keptPrefix, names)
}

func moveToQuarantine(dir, prefix string, names []string) (string, error) {
	const op = "put aside"
	dirs, err := listQuarantineDirs(dir)
	if err != nil || len(names) == 0 {
		return "", WrapError(op, err)
	}

	number := 1
	if len(dirs) > 0 {
		number += dirs[len(dirs)-1].number
	}
	destDir := filepath.Join(dir, prefix+strconv.Itoa(number))
	if err := Mkdir(destDir); err != nil {
		return "", WrapError(op, err)
	}

	for _, name := range names {
		err := Rename(filepath.Join(dir, name), filepath.Join(destDir, name))
		if err == nil {
			err = errors.Join(Dir(destDir).Sync(), Dir(dir).Sync())
		}
		if err != nil {
			return "", WrapError(op, err)
		}
	}
	return destDir, nil
}

// DropQuarantined removes the files that Quarantine has moved. Call it only when their replacement is complete and
// synced.
func DropQuarantined(dir string) error {
	return forEachDamaged(dir, func(a quarantineDir) error { return RemoveAll(a.path) })
}

// KeepQuarantined protects the files that Quarantine has moved so far from DropQuarantined.
func KeepQuarantined(dir string) error {
	return forEachDamaged(dir, func(a quarantineDir) error {
		return Rename(a.path, filepath.Join(dir, keptPrefix+strconv.Itoa(a.number)))
	})
}

func forEachDamaged(dir string, fn func(quarantineDir) error) error {
	dirs, err := listQuarantineDirs(dir)
	for _, a := range dirs {
		if err == nil && !a.permanent {
			err = errors.Join(fn(a), Dir(dir).Sync())
		}
	}
	return WrapError("damaged files", err)
}
