package meta

import (
	"dfs/cluster/level"
	"dfs/net/wire"
)

// Only later events show that a briefly kept version matters: its save fails, or no further save follows. Its entry
// then moves to the queue with the full time.

// Prolong gives versions the time of a removed file. It skips entries that are gone.
type Prolong struct {
	Keys []TrashKey // at most ProlongMax
}

// ProlongMax is part of the format.
const ProlongMax = 128

func (Prolong) kind() *kind { return prolongOp }

var prolongOp = describe(spec[Prolong]{
	number: 165, name: "prolong versions", level: level.Everyday, Traits: upkeep, sender: admins,
	fields: func(f *wire.Fields, o *Prolong) {
		wire.List(f, &o.Keys, ProlongMax, func(k *TrashKey) { trashKeyFields(f, k) })
	},
	apply: plain(func(a *apply, o Prolong) error {
		for _, key := range o.Keys {
			e, there, err := getTrashed(a.tx, key)
			if there && e.IsVersion() {
				_, err = a.prolong(e)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}),
})

// prolong gives a version the time of a removed file, and reports whether that is longer.
func (a *apply) prolong(e Trashed) (bool, error) {
	dir, err := a.peek(e.Dir)
	if err != nil || dir.Orphan() {
		return false, err
	}
	keep, err := a.keepIn(&dir, false)
	if dir.Nlink == 0 { // no entry may outlive its directory
		keep = min(keep, dir.trash.longest)
	}
	if err != nil || keep <= e.Key.Keep {
		return false, err
	}
	version, err := a.peek(e.Ino)
	if err != nil {
		return false, err
	}
	if err := a.moveFallback(e, keep); err != nil {
		return false, err
	}
	if err := a.deleteEntry(e); err != nil {
		return false, err
	}
	e.Key.Keep = keep
	return true, a.storeEntry(&dir, e, version.Blocks)
}

// prolonged returns the entry that had a key before it was prolonged. An op may have been planned before that.
func (a *apply) prolonged(key TrashKey) (e Trashed, there bool, err error) {
	now, err := a.form.levelIn(a.tx)
	if err != nil || now < level.Everyday || key.Keep != BriefKeep {
		return e, false, err
	}
	if a.trash.keeps == nil {
		a.trash.keeps, err = trashKeeps(a.tx)
	}
	for _, key.Keep = range a.trash.keeps {
		if err == nil && !there && key.Keep > BriefKeep {
			e, there, err = getTrashed(a.tx, key)
		}
	}
	return e, there && e.IsVersion(), err
}
