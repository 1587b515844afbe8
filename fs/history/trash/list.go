package trash

import (
	"context"
	"path"
	"time"

	"dfs/fs/meta"
)

// ListQuery selects a list of the trash.
type ListQuery struct {
	Path    string        // clean and absolute
	Shallow bool          // only the entries of the directory Path itself
	Before  meta.TrashKey // unless it is zero, only older entries
	By      meta.Actor    // unless it is 0, only entries that show this user

	// Brief leaves out temporary files, and all versions of a file but the newest. It keeps all entries of Path itself.
	Brief bool
}

// Listing is the answer to a ListQuery. Its counts ignore ListQuery.Before, so they cover all pages of a list.
type Listing struct {
	Rows int // that EachRow gives

	Total     int // rows
	Temporary int // files that Brief has left out
	Older     int // versions that Brief has left out
	ByOthers  int // entries that By has left out, because they show another user
	Anonymous int // and because they show none

	view     *UserView
	query    ListQuery
	versions map[meta.NameInDir]versionsRow
}

// versionsRow stands for all versions of a name in a brief list.
type versionsRow struct {
	newest meta.TrashKey
	older  int
}

// ListRow is a listed entry.
type ListRow struct {
	PathEntry
	Older int // versions of the same name that Brief has left out
}

// Replaced reports whether the entry is an earlier version of a file, and not a removed one.
func (e PathEntry) Replaced() bool { return e.Type == meta.File && e.Origin.Replaced() }

// tempFileAgeMax is the age from which a file may be a document, even if a program has removed it like a journal.
const tempFileAgeMax = meta.Time(time.Minute)

// isDisposable reports whether an entry is a temporary file that is surely nobody's work.
func (v *UserView) isDisposable(entry PathEntry) (bool, error) {
	if !entry.Origin.Temporary() {
		return false, nil
	}
	if st, err := v.view.Stat(entry.Ino); err != nil || (st.Size > 0 && entry.Time-st.Btime >= tempFileAgeMax) {
		return false, err
	}
	doubtful, err := v.mayBeUserWork(entry)
	return !doubtful, err
}

// listedAs says how a list treats an entry.
type listedAs int

const (
	notListed listedAs = iota
	asOwnRow
	asVersion
	asTemporary
	asByOthers
	asAnonymous
)

// classify returns how a list treats an entry, and the entry under the name that the list shows.
func (v *UserView) classify(ctx context.Context, q ListQuery, entry PathEntry) (listedAs, PathEntry, error) {
	if q.Shallow && path.Dir(entry.Path) != q.Path {
		return notListed, entry, nil
	}
	if q.By != 0 {
		match, anonymous, err := v.attribute(ctx, entry, q.By)
		if match == nil && anonymous {
			return asAnonymous, entry, err
		}
		if match == nil {
			return asByOthers, entry, err
		}
		entry = *match
	}
	if !q.Brief || entry.Path == q.Path {
		return asOwnRow, entry, nil
	}

	disposable, err := v.isDisposable(entry)
	switch {
	case disposable:
		return asTemporary, entry, err
	case entry.Replaced():
		return asVersion, entry, err
	}
	return asOwnRow, entry, err
}

func (q ListQuery) reaches(key meta.TrashKey) bool {
	return q.Before == (meta.TrashKey{}) || key.Compare(q.Before) < 0
}

// List counts the entries that the user may see. For a brief list, its memory grows with the number of files that have
// versions.
func (v *UserView) List(ctx context.Context, q ListQuery) (*Listing, error) {
	l := &Listing{view: v, query: q, versions: map[meta.NameInDir]versionsRow{}}
	countRow := func(key meta.TrashKey) {
		l.Total++
		if q.reaches(key) {
			l.Rows++
		}
	}

	err := v.Each(ctx, q.Path, func(entry PathEntry) error {
		class, entry, err := v.classify(ctx, q, entry)
		switch class {
		case asOwnRow:
			countRow(entry.Key)
		case asVersion:
			row, seen := l.versions[entry.NameInDir]
			if seen {
				row.older++
			}
			row.newest = entry.Key
			l.versions[entry.NameInDir] = row
		case asTemporary:
			l.Temporary++
		case asByOthers:
			l.ByOthers++
		case asAnonymous:
			l.Anonymous++
		}
		return err
	})

	for _, row := range l.versions {
		l.Older += row.older
		countRow(row.newest)
	}
	return l, err
}

// EachRow calls fn for the rows, the newest first, until it returns false.
func (l *Listing) EachRow(ctx context.Context, fn func(ListRow) (more bool, err error)) error {
	left := l.Rows
	if left == 0 {
		return nil
	}

	selected := selection{path: l.query.Path, focus: Focus{Path: l.query.Path}, order: newestFirst}
	return l.view.forEachAll(ctx, selected, func(entry PathEntry, visible bool) (bool, error) {
		if !visible || !l.query.reaches(entry.Key) {
			return true, nil
		}
		class, entry, err := l.view.classify(ctx, l.query, entry)
		if err != nil {
			return false, err
		}

		row := ListRow{PathEntry: entry}
		if versions := l.versions[entry.NameInDir]; class == asVersion && versions.newest == entry.Key {
			row.Older = versions.older
		} else if class != asOwnRow {
			return true, nil
		}
		left--
		more, err := fn(row)
		return more && left > 0, err
	})
}
