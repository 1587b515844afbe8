package trash

import (
	"context"
	"math"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Find returns the entry with an ID, or a zero PathEntry if there is none that the user may see. Unless its directory
// was removed, Find reads no other entries. The UserView reads them when it needs them.
func Find(ctx context.Context, v *meta.StateView, who acl.Subject, id string) (*UserView, PathEntry, error) {
	view := newUserView(v, who)
	e, err := entryWithID(v, id)
	if err != nil || e.Ino == 0 {
		return view, PathEntry{}, err
	}

	if dir, err := v.Stat(e.Dir); err != nil || dir.Nlink == 0 {
		if err := view.load(ctx); err != nil {
			return view, PathEntry{}, err
		}
	}

	entry, err := view.newEntry(e)
	if err != nil {
		return view, PathEntry{}, err
	}
	if visible, err := view.maySee(entry); !visible {
		return view, PathEntry{}, err
	}
	return view, entry, nil
}

func entryWithID(v *meta.StateView, id string) (none meta.TrashEntry, _ error) {
	key, err := ParseID(id)
	if err != nil {
		return none, err
	}
	return entryAt(v, key)
}

// entryAt returns the entry with the log position of a key, or the zero entry.
func entryAt(v *meta.StateView, key meta.TrashKey) (none meta.TrashEntry, _ error) {
	before := meta.TrashKey{Index: key.Index, Op: key.Op - 1}
	if key.Op == 0 {
		before = meta.TrashKey{Index: key.Index - 1, Op: math.MaxUint32}
	}

	keeps, err := v.TrashRetentions()
	for _, keep := range keeps {
		before.Keep = keep
		next, err := v.TrashAfter(before, 1)
		if err != nil {
			return none, err
		}
		if len(next) > 0 && next[0].Key.Compare(key) == 0 {
			return next[0], nil
		}
	}
	return none, err
}

// DirAccess returns the rights to the entry's directory at the time of the removal.
func (e PathEntry) DirAccess() acl.FilePerms { return accessAtRemoval(e.TrashEntry, e.parentDir) }

// LastName returns the name that was removed. It differs from Name if an editor had moved the file aside.
func (e PathEntry) LastName() string { return e.asRemoved().Name }
