package versions

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// The files of a database or a repository fit together only as they were at one moment, and most of them are written
// in place. So versions of single files must not be mixed with the others.

const (
	sqliteMagic  = "SQLite format 3\x00"
	journalMagic = "\xd9\xd5\x05\xf9\x20\xa1\x63\xd7"
)

var (
	databaseExtensions = []string{".db", ".sqlite", ".sqlite3", ".mdb", ".duckdb"}
	journalSuffixes    = []string{"-wal", "-journal", "-shm", ".wal"}
)

// unitMarkers has the names by which the directory of a database or of a repository is known.
var unitMarkers = []struct {
	cause SkipCause
	names []string
}{
	{Repository, []string{"HEAD", "objects", "refs"}},
	{Database, []string{"PG_VERSION"}},
	{Database, []string{"ibdata1"}},         // MariaDB and MySQL
	{Database, []string{"CURRENT", "LOCK"}}, // LevelDB and RocksDB
	{Database, []string{"data.mdb"}},        // LMDB
	{Database, []string{"WiredTiger"}},      // MongoDB
	{Database, []string{"appendonly.aof.manifest"}},
}

// detectRepoOrDatabase returns why the files of a directory belong together, or "".
func (h *FileHistory) detectRepoOrDatabase(dir pathHistory) (SkipCause, error) {
	if path.Base(dir.path) == ".git" {
		return Repository, nil
	}
	for _, unit := range unitMarkers {
		found := 0
		for _, name := range unit.names {
			p, err := h.child(dir, name)
			if err != nil {
				return "", err
			}
			if len(p.all()) == 0 {
				break
			}
			found++
		}
		if found == len(unit.names) {
			return unit.cause, nil
		}
	}
	return "", nil
}

// anyBeginsWith reports whether one of the files that the user may read begins with magic.
func (h *FileHistory) anyBeginsWith(ctx context.Context, magic string, files ...Version) (bool, error) {
	for _, file := range files {
		if file.Type != meta.File || file.Size < 512 { // the smallest page
			continue
		}
		readable, err := h.mayRead(ctx, pathHistory{}, file)
		if err != nil {
			return false, err
		}
		if !readable {
			continue
		}
		head, err := h.Read(ctx, file.Inode, 0, int64(len(magic)))
		if errors.Is(err, fault.Damaged) && file.ID() == "" { // a restore is the cure for that
			continue
		}
		if err != nil || string(head) == magic {
			return err == nil, err
		}
	}
	return false, nil
}

// isDatabase judges a name by its ending, and by the bytes of some files that had it.
func (h *FileHistory) isDatabase(ctx context.Context, name string, files ...Version) (bool, error) {
	if slices.Contains(databaseExtensions, strings.ToLower(path.Ext(name))) {
		return true, nil
	}
	files = slices.DeleteFunc(files, func(v Version) bool { return v.Size%512 != 0 })
	return h.anyBeginsWith(ctx, sqliteMagic, files...)
}

// findCompanion returns the name of a database's journal, or of a journal's database, if that lies beside the present
// file or beside its version in a snapshot. A name like "travel-journal" alone proves nothing.
func (h *FileHistory) findCompanion(ctx context.Context, dir, p pathHistory, v Version) (string, error) {
	name := path.Base(p.path)
	for _, suffix := range journalSuffixes {
		companionName, isJournal := strings.CutSuffix(name, suffix)
		if !isJournal {
			companionName += suffix
		}
		if strings.Trim(companionName, ".") == "" || len(companionName) > meta.NameMax {
			continue
		}

		sibling, err := h.child(dir, companionName)
		if err != nil {
			return "", err
		}
		partners := slices.DeleteFunc(sibling.all(), func(o Version) bool {
			return o.Type != meta.File || o.Entry != nil || (o.Snapshot != nil && o.Snapshot != v.Snapshot)
		})
		if len(partners) == 0 {
			continue
		}

		files := append(partners, p.current, v)
		found, err := h.anyBeginsWith(ctx, journalMagic, files...)
		if err == nil && !found {
			found, err = h.isDatabase(ctx, strings.TrimSuffix(name, suffix), files...)
		}
		if err != nil || found || suffix == "-wal" { // an encrypted database has no magic
			return companionName, err
		}
	}
	return "", nil
}

// checkNoDatabase returns Database for a database, and for its journals.
func (h *FileHistory) checkNoDatabase(ctx context.Context, dir, p pathHistory, v Version) error {
	name := path.Base(p.path)
	for _, suffix := range journalSuffixes {
		name = strings.TrimSuffix(name, suffix)
	}
	isDB, err := h.isDatabase(ctx, name, p.current, v)
	if err != nil {
		return err
	}
	partner, err := h.findCompanion(ctx, dir, p, v)
	if isDB || partner != "" {
		return Database
	}
	return err
}

// checkNoJournal refuses to put a version at p if a database would then meet a journal of another time.
func (h *FileHistory) checkNoJournal(ctx context.Context, p pathHistory, v Version) error {
	dir, err := h.historyOf(path.Dir(p.path))
	if err != nil {
		return err
	}
	partner, err := h.findCompanion(ctx, dir, p, v)
	if err != nil || partner == "" {
		return err
	}
	return fault.Advise(fault.New("restore", fault.Refused,
		"%q and %q are a database and its journal, and one of them alone would damage it", p.path, partner),
		"the same command with --to and a new path")
}

// copyJournal adds its journal to the copy of a database, which may otherwise lack transactions or have half of one.
// Only a snapshot has both of one moment. Any other journal is named as skipped.
func (pl *restorePlanner) copyJournal(ctx context.Context, p pathHistory, v Version) error {
	dir, err := pl.historyOf(path.Dir(p.path))
	if err != nil || v.Entry != nil {
		return err
	}
	name, err := pl.findCompanion(ctx, dir, p, v)
	if err != nil || !strings.HasPrefix(name, path.Base(p.path)) {
		return err
	}
	sibling, err := pl.child(dir, name)
	if err != nil {
		return err
	}
	for _, journal := range sibling.all() {
		switch {
		case journal.Entry != nil || journal.Snapshot != v.Snapshot || journal.Size == 0:
		case v.Snapshot == nil || (pl.ID == "" && journal.Ctime > pl.At):
			return pl.skip(sibling.path, NoVersion)
		default:
			return pl.skip(sibling.path, pl.addStep(ctx, sibling, journal))
		}
	}
	return nil
}
