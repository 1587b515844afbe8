package syncer

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/mounttab"
)

const (
	cureOwnFile = "chmod go= on the drive closes such a file, except in a shared folder: move it out of that; " +
		"chmod g+r on this machine leaves it open"
	cureForeignFile = "another user owns it on the drive, so edit a copy outside this folder; " +
		"chmod g+r on this machine leaves it open"
)

// ExposedFiles gets names from FolderStatus.PrivateFiles, and returns those that other users can reach and read on the
// drive.
func (f FolderConfig) ExposedFiles(names []string) (list []ExposedPrivatePath) {
	if len(names) == 0 {
		return nil
	}

	mounts, _ := mounttab.Mounts() // without them, all parents count
	m, _, _ := mounttab.Containing(mounts, f.Drive)
	dirs := map[string]AllowedReaders{}
	for _, name := range names {
		file := filepath.Join(f.Drive, unquoteName(name))
		dir := filepath.Dir(file)
		if _, known := dirs[dir]; !known {
			dirs[dir] = ReadersOf(dir, m.Point)
		}

		var st unix.Stat_t
		if dirs[dir].Nobody || unix.Lstat(file, &st) != nil {
			continue
		}
		readers := dirs[dir].RestrictedBy(fs.FileMode(st.Mode>>2), st.Gid, hasACL(file)) // reading counts as entering
		if readers.Nobody {
			continue
		}

		cure := cureOwnFile
		if int(st.Uid) != os.Geteuid() {
			cure = cureForeignFile
		}
		list = append(list, ExposedPrivatePath{Path: name, File: true, Readers: readers.String(), Cure: cure})
	}
	return list
}

// unquoteName is the inverse of quoteIfNotUTF8.
func unquoteName(name string) string {
	if raw, err := strconv.Unquote(name); err == nil && !utf8.ValidString(raw) {
		return raw
	}
	return name
}
