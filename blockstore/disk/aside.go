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
	damagedPrefix = "damaged-" // DropAsides removes these
	keptPrefix    = "kept-"    // only a person removes these
)

// quarantineDir is one such directory.
type quarantineDir struct {
	path   string
	number int
	kept   bool
}

func asidesOf(dir string) (all []quarantineDir, err error) {
	entries, err := ReadOnlyDir(dir).Entries()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		for _, prefix := range []string{damagedPrefix, keptPrefix} {
			text, ok := strings.CutPrefix(e.Name(), prefix)
			if n, err := strconv.Atoi(text); ok && err == nil && e.IsDir() {
				all = append(all, quarantineDir{filepath.Join(dir, e.Name()), n, prefix == keptPrefix})
			}
		}
	}
	slices.SortFunc(all, func(a, b quarantineDir) int { return a.number - b.number })
	return all, err
}

// Asides returns the paths of the directories with files that were put aside in dir, the oldest first.
func Asides(dir string) (paths []string) {
	all, _ := asidesOf(dir) // a directory that cannot be listed offers none
	for _, a := range all {
		paths = append(paths, a.path)
	}
	return paths
}

// HasDamaged reports whether DropAsides has anything to remove in dir.
func HasDamaged(dir string) bool {
	all, _ := asidesOf(dir)
	return slices.ContainsFunc(all, func(a quarantineDir) bool { return !a.kept })
}

// PutAside moves files or directories of dir into a new directory there, in the given order, and returns its path. It
// does nothing if there are no names.
func PutAside(dir string, names ...string) (string, error) {
	return moveAside(dir, damagedPrefix, names)
}

// KeepAside is PutAside for files that nothing will replace. DropAsides leaves them.
func KeepAside(dir string, names ...string) (string, error) { return moveAside(dir, keptPrefix, names) }

func moveAside(dir, prefix string, names []string) (string, error) {
	const op = "put aside"
	all, err := asidesOf(dir)
	if err != nil || len(names) == 0 {
		return "", Error(op, err)
	}

	number := 1
	if len(all) > 0 {
		number += all[len(all)-1].number
	}
	to := filepath.Join(dir, prefix+strconv.Itoa(number))
	if err := Mkdir(to); err != nil {
		return "", Error(op, err)
	}

	for _, name := range names {
		err := Rename(filepath.Join(dir, name), filepath.Join(to, name))
		if err == nil {
			err = errors.Join(Dir(to).Sync(), Dir(dir).Sync())
		}
		if err != nil {
			return "", Error(op, err)
		}
	}
	return to, nil
}

// DropAsides removes the files that PutAside has moved. Call it only when their replacement is complete and synced.
func DropAsides(dir string) error {
	return eachDamaged(dir, func(a quarantineDir) error { return RemoveAll(a.path) })
}

// KeepAsides protects the files that PutAside has moved so far from DropAsides.
func KeepAsides(dir string) error {
	return eachDamaged(dir, func(a quarantineDir) error {
		return Rename(a.path, filepath.Join(dir, keptPrefix+strconv.Itoa(a.number)))
	})
}

func eachDamaged(dir string, fn func(quarantineDir) error) error {
	all, err := asidesOf(dir)
	for _, a := range all {
		if err == nil && !a.kept {
			err = errors.Join(fn(a), Dir(dir).Sync())
		}
	}
	return Error("damaged files", err)
}
