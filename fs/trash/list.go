package trash

import (
	"context"
	"path"
	"slices"
	"time"

	"dfs/fs/meta"
)

// ListQuery selects one page of a list of the trash.
type ListQuery struct {
	Path    string        // clean and absolute
	Shallow bool          // only the entries of the directory Path itself
	Before  meta.TrashKey // unless it is zero, only older entries
	Limit   int           // at least 1
	By      meta.Actor    // unless it is 0, only entries that show this user

	// Brief leaves out temporary files, and all versions of a file but the newest. It keeps all entries of Path itself.
	Brief bool
}

// Listing is the answer to a ListQuery. Its counts cover all pages.
type Listing struct {
	Rows []ListRow // the newest first
	More bool      // older rows follow

	Total     int // rows
	Temporary int // files that Brief has left out
	Older     int // versions that Brief has left out
	ByOthers  int // entries that By has left out, because they show another user
	Anonymous int // and because they show none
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

// List returns the newest entries that the user may see. For a brief list, its memory grows with the number of files
// that have versions.
func (v *UserView) List(ctx context.Context, q ListQuery) (listing Listing, err error) {
	versions := map[meta.NameInDir]ListRow{}
	err = v.Each(ctx, q.Path, func(entry PathEntry) error {
		if q.Shallow && path.Dir(entry.Path) != q.Path {
			return nil
		}
		if q.By != 0 {
			match, anonymous, err := v.attribute(ctx, entry, q.By)
			if match == nil {
				listing.countUnmatched(anonymous)
				return err
			}
			entry = *match
		}
		if !q.Brief || entry.Path == q.Path {
			listing.add(ListRow{PathEntry: entry}, q)
			return nil
		}

		disposable, err := v.isDisposable(entry)
		switch {
		case disposable:
			listing.Temporary++
		case entry.Replaced():
			row, seen := versions[entry.NameInDir]
			if seen {
				row.Older++
			}
			row.PathEntry = entry
			versions[entry.NameInDir] = row
		default:
			listing.add(ListRow{PathEntry: entry}, q)
		}
		return err
	})

	for _, row := range versions {
		listing.Older += row.Older
		listing.add(row, q)
	}

	listing.keepNewest(q.Limit)
	slices.Reverse(listing.Rows)
	return listing, err
}

func (l *Listing) countUnmatched(anonymous bool) {
	if anonymous {
		l.Anonymous++
	} else {
		l.ByOthers++
	}
}

// add takes rows in any order.
func (l *Listing) add(row ListRow, q ListQuery) {
	l.Total++
	if q.Before == (meta.TrashKey{}) || row.Key.Compare(q.Before) < 0 {
		l.Rows = append(l.Rows, row)
	}
	if len(l.Rows) > 2*q.Limit {
		l.keepNewest(q.Limit)
	}
}

// keepNewest leaves at most n rows, the oldest first.
func (l *Listing) keepNewest(n int) {
	slices.SortFunc(l.Rows, func(a, b ListRow) int { return a.Key.Compare(b.Key) }) // most are in order already
	if len(l.Rows) > n {
		l.Rows = slices.Delete(l.Rows, 0, len(l.Rows)-n)
		l.More = true
	}
}
