package meta

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// Only later events show that a briefly kept entry matters: its save fails, no further save follows, or its removal
// goes on to an old directory. The entry then moves to the queue with the full time.

// ProlongTrash gives briefly kept entries the full time, in order. It skips entries that are gone. No entry outlives
// its directory, so the key of a removed directory must come first, even if that has the full time already.
type ProlongTrash struct {
	Keys []TrashKey // at most ProlongMax
}

// ProlongMax is part of the format.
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

func (a *opApplier) prolongKey(key TrashKey) error {
	e, found, err := getTrashEntry(a.tx, key)
	if found && key.Keep == BriefRetention {
		_, err = a.prolongEntry(&e)
	}
	if err != nil || !found || e.Type != Dir {
		return err
	}
	// The names in a directory cannot find its entry, so its inode tells them how long they may stay.
	return a.updateHiddenFields(e.Ino, func(d *Inode) { d.trash.longestRetention = e.Key.Keep })
}

// prolongEntry gives e the full time, and reports whether that is longer.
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

// findProlonged returns the entry that had a key before it was prolonged. An op may have been planned before that.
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
