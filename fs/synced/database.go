package synced

import (
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
)

// SQLite keeps sidecars beside a database: files whose names add a suffix. They never travel, and the database does
// not while one of them has a part of its state. A file like "travel-journal" is no sidecar, so the bytes decide.

const sqliteMagic = "SQLite format 3\x00"

// sidecarMagic has the ways in which a sidecar can begin, apart from zeros, by its suffix.
var sidecarMagic = map[string][]string{
	"-wal":     {"\x37\x7f\x06\x82", "\x37\x7f\x06\x83"},
	"-journal": {"\xd9\xd5\x05\xf9\x20\xa1\x63\xd7"},
	"-shm":     {"\x18\xe2\x2d\x00", "\x00\x2d\xe2\x18"},
}

type sqliteJournalState uint8

const (
	noSidecar sqliteJournalState = iota
	coldSidecar
	hotSidecar // the database is incomplete without it
)

// cutSidecar returns no suffix unless a name could be that of a sidecar.
func cutSidecar(name string) (database, suffix string) {
	i := strings.LastIndexByte(name, '-')
	if i < 0 || sidecarMagic[name[i:]] == nil || strings.Trim(name[:i], ".") == "" {
		return "", ""
	}
	return name[:i], name[i:]
}

// journalsOf returns the paths of the sidecars that can be hot.
func journalsOf(database string) []string {
	return slices.DeleteFunc([]string{database + "-wal", database + "-journal"},
		func(p string) bool { return len(path.Base(p)) > meta.NameMax })
}

// classifySidecar examines a file whose name has one of the suffixes.
func (r *syncRound) classifySidecar(s pairSide, name string, info FileInfo) (sqliteJournalState, error) {
	if info.Kind != File {
		return noSidecar, nil
	}

	database, suffix := cutSidecar(name)
	head, err := readHead(r.trees[s], name, 8)
	if err != nil {
		return noSidecar, onSide(s, err)
	}

	blank := strings.Trim(head, "\x00") == ""
	isSidecar := slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(database)) ||
		slices.ContainsFunc(sidecarMagic[suffix], func(magic string) bool { return strings.HasPrefix(head, magic) })
	if !isSidecar {
		if info, err = r.stat(s, database); info.Kind == File {
			isSidecar, err = r.isDatabase(s, database)
			isSidecar = isSidecar || blank // an encrypted database has no magic
		}
	}

	switch {
	case !isSidecar || err != nil:
		return noSidecar, err
	case suffix == "-wal" && head != "", suffix == "-journal" && !blank:
		return hotSidecar, nil
	}
	return coldSidecar, nil
}

func (r *syncRound) isDatabase(s pairSide, name string) (bool, error) {
	head, err := readHead(r.trees[s], name, int64(len(sqliteMagic)))
	return head == sqliteMagic, onSide(s, err)
}

// checkJournals fails if a name has a hot sidecar.
func (r *syncRound) checkJournals(s pairSide, name string) error {
	for _, journal := range journalsOf(name) {
		info, err := r.stat(s, journal)
		if err != nil {
			return err
		}
		if state, err := r.classifySidecar(s, journal, info); err != nil {
			return err
		} else if state == hotSidecar {
			return onSide(s, errJournal)
		}
	}
	return nil
}
