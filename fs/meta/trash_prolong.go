package meta

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// An entry of a young file is kept only for BriefRetention. But later events can show that it matters: its save fails,
// no further save follows, or its removal goes on to an old directory. The entry is then prolonged: it gets the full
// retention of its directory's rule.

// ProlongTrash gives briefly kept entries the full retention, in order. It skips entries that are gone. No entry may
// outlive its directory. So the key of a removed directory must come before those of its names, even if the directory
// has the full retention already.
type ProlongTrash struct {
	Keys []TrashKey // at most ProlongMax
}

// ProlongMax is the most keys in a ProlongTrash. It is part of the format.
const ProlongMax = 128

func (ProlongTrash) kind() *opDescriptor { return prolongTrashOp }

var prolongTrashOp = registerOp(opSpec[ProlongTrash]{
	number:   165,
	name:     "prolong entries",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *ProlongTrash) {
		wire.List(f, &o.Keys, ProlongMax, func(k *TrashKey) { trashKeyFields(f, k) })
	},
	apply: withoutResult(func(a *opApplier, o ProlongTrash) error {
		for _, key := range o.Keys {
			if err := a.prolongKey(key); err != nil {
				return err
			}
		}
		return nil
	}),
})

// prolongKey prolongs the entry under key, if it exists and is kept briefly.
func (a *opApplier) prolongKey(key TrashKey) error {
	e, found, err := getTrashEntry(a.tx, key)
	if found && key.Keep == BriefRetention {
		_, err = a.prolongEntry(&e)
	}
	if err != nil || !found || e.Type != Dir {
		return err
	}

	// The names in a removed directory cannot find its entry, so its inode tells them how long they may stay.
	return a.updateHiddenFields(e.Ino, func(d *Inode) { d.trash.longestRetention = e.Key.Keep })
}

// prolongEntry gives e the full retention, and reports whether that is longer than its present one. If so, e.Key
// changes.
func (a *opApplier) prolongEntry(e *TrashEntry) (bool, error) {
	dir, err := a.peekInode(e.Dir)
	if err != nil || dir.IsOrphan() {
		return false, err
	}

	retention, err := a.retentionIn(&dir, false)
	if dir.Nlink == 0 { // no entry may outlive its directory
		retention = min(retention, dir.trash.longestRetention)
	}
	if err != nil || retention <= e.Key.Keep {
		return false, err
	}

	n, err := a.peekInode(e.Ino)
	if err != nil {
		return false, err
	}
	if err := a.moveFallback(*e, retention); err != nil {
		return false, err
	}

	// The retention is part of the entry's keys, so the entry is deleted and stored again.
	if err := a.deleteTrashEntry(*e); err != nil {
		return false, err
	}

	e.Key.Keep = retention
	return true, a.storeTrashEntry(&dir, *e, n.Blocks)
}

// findProlonged returns the entry that had the given key before it was prolonged. An op that was planned earlier still
// names that key.
func (a *opApplier) findProlonged(key TrashKey) (e TrashEntry, found bool, err error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.Everyday || key.Keep != BriefRetention {
		return e, false, err
	}

	if a.trash.retentions == nil {
		a.trash.retentions, err = trashRetentions(a.tx)
	}
	for _, key.Keep = range a.trash.retentions {
		if err == nil && !found && key.Keep > BriefRetention {
			e, found, err = getTrashEntry(a.tx, key)
		}
	}
	return e, found, err
}
