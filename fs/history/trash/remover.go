package trash

import (
	"context"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// WithRemover returns the entry for another name that its file has had, and has lost through r.
func (e PathEntry) WithRemover(r meta.Remover) PathEntry {
	e.By = r
	e.underLastName = nil
	return e
}

// RemoverOf returns who has taken the entry's path from its file, or nil if the user may not restore the entry.
func (v *UserView) RemoverOf(ctx context.Context, entry PathEntry) (*meta.Remover, error) {
	if ok, err := v.mayRestore(ctx, entry); err != nil || !ok {
		return nil, err
	}
	if entry.underLastName == nil {
		return &entry.By, nil
	}

	// The entry has the name from which an editor has moved the file. Somebody else may have removed it afterwards.
	file, err := v.view.Stat(entry.Ino)
	if err != nil || file.Aside.Former != entry.NameInDir {
		return &meta.Remover{}, err
	}
	return &file.Aside.By, nil
}

// mayRestore reports whether the user has the rights to put an entry back into its directory.
func (v *UserView) mayRestore(ctx context.Context, entry PathEntry) (bool, error) {
	if v.user.UID == 0 {
		return true, nil
	}
	if ok, err := v.mayRename(entry); err != nil || !ok {
		return false, err
	}
	err := v.checkReadable(ctx, entry)
	if fault.KindOf(err) == fault.Permission {
		return false, nil
	}
	return err == nil, err
}

// attribute returns the entry under a path that actor has taken from its file, if there is one. Otherwise anonymous
// says whether the entry shows no user at all.
func (v *UserView) attribute(
	ctx context.Context, entry PathEntry, actor meta.Actor,
) (_ *PathEntry, anonymous bool, _ error) {
	by, err := v.RemoverOf(ctx, entry)
	switch {
	case by == nil:
		return nil, true, err
	case by.User == actor:
		return &entry, false, err
	case entry.By.User == actor:
		return new(entry.asRemoved()), false, err
	}
	return nil, by.User == 0, err
}
