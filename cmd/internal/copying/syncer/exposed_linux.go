package syncer

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/mounttab"
)

const (
	adviceOwnFile = "chmod go= on the drive closes such a file, except in a shared folder: move it out of that; " +
		"chmod g+r on this machine leaves it open"
	adviceForeignFile = "another user owns it on the drive, so edit a copy outside this folder; " +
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
	readersByDir := map[string]AllowedReaders{}
	for _, name := range names {
		file := filepath.Join(f.Drive, unquoteName(name))
		dir := filepath.Dir(file)
		if _, known := readersByDir[dir]; !known {
			readersByDir[dir] = ReadersOf(dir, m.Point)
		}

		var st unix.Stat_t
		if readersByDir[dir].Nobody || unix.Lstat(file, &st) != nil {
			continue
		}
		// reading counts as entering
		readers := readersByDir[dir].RestrictedBy(fs.FileMode(st.Mode>>2), st.Gid, hasACL(file))
		if readers.Nobody {
			continue
		}

		advice := adviceOwnFile
		if int(st.Uid) != os.Geteuid() {
			advice = adviceForeignFile
		}
		list = append(list, ExposedPrivatePath{Path: name, File: true, Readers: readers.String(), Cure: advice})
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
