// Package desktoptrash finds the files that a file manager has moved into the user's own trash, as freedesktop.org
// defines it. It only reads. Any program can write a .trashinfo file, so the path in one is compared and never used.
package desktoptrash

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const infoSizeMax = 32 << 10

// Entry is a file or directory in the trash.
type Entry struct {
	Path string
	Time time.Time // of its deletion
}

// DirsOnDrive returns the paths that the user's trash may have within a drive.
func DirsOnDrive() []string {
	return []string{fmt.Sprint("/.Trash/", os.Getuid()), fmt.Sprint("/.Trash-", os.Getuid())}
}

// Find returns the newest entry that had a path below a mount point, or nil. It also looks into deleted directories.
func Find(mount, path string) (newest *Entry) {
	dataHome := cmp.Or(os.Getenv("XDG_DATA_HOME"), filepath.Join(os.Getenv("HOME"), ".local", "share"))
	found := entriesFor(path, filepath.Join(dataHome, "Trash"), dataHome)
	for _, dir := range DirsOnDrive() {
		found = append(found, entriesFor(path, filepath.Join(mount, dir), mount)...)
	}
	for _, e := range found {
		if newest == nil || e.Time.After(newest.Time) {
			newest = &e
		}
	}
	return newest
}

// entriesFor searches one trash, whose relative paths begin at baseDir.
func entriesFor(path, trash, baseDir string) (found []Entry) {
	if dir, err := os.Lstat(trash); err != nil || !dir.IsDir() || !isOwnedByUser(dir) {
		return nil
	}

	infos, _ := os.ReadDir(filepath.Join(trash, "info")) // an unreadable trash has no entries
	for _, file := range infos {
		name, isInfo := strings.CutSuffix(file.Name(), ".trashinfo")
		info, err := file.Info()
		if !isInfo || err != nil || !info.Mode().IsRegular() || info.Size() > infoSizeMax {
			continue
		}

		below, err := filepath.Rel(originalPath(filepath.Join(trash, "info", file.Name()), baseDir), path)
		if err != nil || !filepath.IsLocal(below) {
			continue
		}

		trashed := filepath.Join(trash, "files", name, below)
		if _, err := os.Lstat(trashed); err == nil {
			found = append(found, Entry{trashed, info.ModTime()})
		}
	}
	return found
}

// originalPath returns the absolute path in a .trashinfo file, or "".
func originalPath(infoFile, baseDir string) string {
	text, _ := os.ReadFile(infoFile) // then it has no path
	_, rest, _ := strings.Cut(string(text), "\nPath=")
	escaped, _, _ := strings.Cut(rest, "\n")
	path, err := url.PathUnescape(escaped)
	if err != nil || path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(baseDir, path)
}
