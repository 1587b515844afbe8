package meta

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// Many programs save a file by truncating it and writing it again. Until the new contents are committed, the version in
// the trash is the only whole copy. Since level.Everyday the state marks that version as the file's fallback, so that
// no shortage of space drops it while the save runs. The mark stays until the mount reports a complete save.

// FallbackMax is the size of the largest file that gets a fallback. It is part of the format.
const FallbackMax = 16 << 20

// SaveState says how far a save has got. The numbers are stored.
type SaveState uint8

const (
	SaveRuns     SaveState = iota // the mount has not reported the end of the save
	SaveClosed                    // the file is closed, and all its bytes are committed
	SaveDoubtful                  // the file is closed, but the new contents may be incomplete
	SaveFailed                    // the last write of the save was refused
	// SaveRefused says that a write was refused, but the save may go on. It occurs only in ReportFileSaveOutcomes,
	// since level.WayBack.
	SaveRefused
	// SaveInherited says that the file has replaced one with held versions (save_inherit_hold.go). It occurs only in
	// the state, since level.TrueResults.
	SaveInherited
)

// Fallback is the version that a file had before a save that is not known to be complete.
type Fallback struct {
	File  Ino
	Key   TrashKey       // of the version
	Bytes int64          // the size of the version
	Peer  cluster.PeerID // the peer that runs the save
	State SaveState      // never SaveClosed
	Index uint64         // of the log entry that set State
	Time  Time           // of that op

	// Earlier is the key of the previous fallback, if the version under Key may be a fragment (see MayBeFragment). The
	// trash may no longer have it.
	Earlier      TrashKey
	EarlierBytes int64

	// Held lists the versions from before saves with a refused write (save_held_versions.go). The trash may no longer
	// have them.
	Held []TrashKey

	heldBytes int64 // the size of the longest held version; not stored, and set only by FallbackOf
}

// MayBeFragment reports whether the present contents of f's file may be the fragment that a killed program has left.
// The next save must then keep both f and these contents. A large file never counts as a fragment, because keeping both
// would leave that save too little room to borrow.
func (f *Fallback) MayBeFragment(file *Inode) bool {
	return file.Size < f.Bytes && file.Size <= FallbackMax/2
}

// ServesNextSave reports whether f should stay the fallback during the next save of its file. That is so if the file is
// empty, or has not changed since a failed save.
func (f *Fallback) ServesNextSave(file *Inode) bool {
	return file.Size == 0 || (f.State == SaveFailed && file.DataGen <= f.Index)
}

// OldSize returns the size of the longest version that f keeps.
func (f *Fallback) OldSize() int64 {
	return max(f.Bytes, f.EarlierBytes, f.heldBytes)
}

func fallbackKey(file Ino) []byte { return appendUint64(keyPrefix('O'), uint64(file)) }

func (f *Fallback) fields(codec *wire.FieldCodec) {
	trashKeyFields(codec, &f.Key)
	wire.Ints(codec, &f.Bytes)
	for i := range f.Peer {
		wire.Byte(codec, &f.Peer[i])
	}
	wire.Byte(codec, &f.State)
	wire.Uints(codec, &f.Index)
	wire.Ints(codec, &f.Time)
	trashKeyFields(codec, &f.Earlier)
	wire.Ints(codec, &f.EarlierBytes)
	if codec.More(len(f.Held) > 0) { // since level.WayBack
		wire.List(codec, &f.Held, heldVersionsMax, func(k *TrashKey) { trashKeyFields(codec, k) })
	}
}

func decodeFallback(file Ino, b []byte) (*Fallback, error) {
	f := &Fallback{File: file}
	return f, wrapCorrupt("fallback", wire.ReadFields(b, f.fields))
}

// getFallback returns the stored fallback of a file, or nil.
func getFallback(r stateReader, file Ino) (*Fallback, error) {
	b, found, err := r.Get(fallbackKey(file))
	if err != nil || !found {
		return nil, err
	}
	return decodeFallback(file, b)
}

func (a *opApplier) putFallback(f *Fallback) error {
	return a.tx.Set(fallbackKey(f.File), wire.AppendFields(nil, f.fields))
}

// deleteFallback deletes f and ends its hold. Its versions stay in the trash as ordinary ones.
func (a *opApplier) deleteFallback(f *Fallback) error {
	if err := a.releaseHeldVersions(f); err != nil {
		return err
	}
	return a.tx.Delete(fallbackKey(f.File))
}

// FallbackOf returns the fallback of a file, or nil.
func (v *StateView) FallbackOf(file Ino) (*Fallback, error) {
	f, err := getFallback(v.r, file)
	if err != nil || f == nil {
		return nil, err
	}
	f.heldBytes, err = longestHeld(v.r, f)
	return f, err
}

// EachFallback calls fn for the fallbacks of all files.
func (v *StateView) EachFallback(fn func(*Fallback)) error {
	return scan(v.r, keyPrefix('O'), nil, func(k, b []byte) (bool, error) {
		f, err := decodeFallback(Ino(uint64At(k, 2)), b)
		if err == nil {
			fn(f)
		}
		return true, err
	})
}

// beginSave records that a save of n begins, if op has the bit Saving. n is about to be emptied. version is the entry
// with its contents, which becomes the fallback, or zero if the trash does not keep them.
func (a *opApplier) beginSave(n *loadedInode, op SetAttr, version TrashKey) error {
	if op.Mask&Saving == 0 || a.isTry {
		return nil
	}

	fallback, err := a.currentFallback(&n.Inode)
	if err != nil {
		return err
	}

	// After a failed or empty save, the old fallback still has the last whole contents, so it stays.
	retry := fallback != nil &&
		(fallback.ServesNextSave(&n.Inode) || (op.Mask&SavingAgain != 0 && fallback.Peer == a.proposal.Peer))
	switch {
	case retry:
	case version == (TrashKey{}) || n.Size > FallbackMax:
		// The contents get no fallback. But the end of this save must still decide about held versions.
		if fallback == nil || len(fallback.Held) == 0 {
			return nil
		}
	default:
		previous := fallback
		fallback = &Fallback{File: n.Ino, Key: version, Bytes: n.Size}
		if previous != nil && previous.MayBeFragment(&n.Inode) {
			fallback.Earlier = previous.Key
			fallback.EarlierBytes = previous.Bytes
		}
		if previous != nil {
			fallback.Held = previous.Held
		}
	}

	fallback.Peer = a.proposal.Peer
	fallback.State = SaveRuns
	fallback.Index = a.proposal.Index
	fallback.Time = op.Time
	return a.putFallback(fallback)
}

// fallbackForEntry returns the fallback whose Key is the entry e, or nil.
func (a *opApplier) fallbackForEntry(e TrashEntry) (*Fallback, error) {
	if !e.isOverwritten() {
		return nil, nil
	}
	f, err := getFallback(a.tx, e.Holder())
	if err != nil || f == nil || f.Key != e.Key {
		return nil, err
	}
	return f, nil
}

// fallbackBytes is about how many more bytes a DropTrash writes for an entry that belongs to a fallback.
const fallbackBytes = 4 * inodeBytesApprox

// isKeptAsFallback reports whether a DropTrash with this cause must leave e in the trash, because e is a fallback or a
// held version. An expired entry is prolonged instead, if that is possible. While its save runs, an entry never gives
// way to a shortage. bytes is the amount that the op writes in addition.
func (a *opApplier) isKeptAsFallback(e TrashEntry, cause TrashDropCause) (stays bool, bytes int, err error) {
	if !e.isOverwritten() {
		return false, 0, nil
	}

	f, err := getFallback(a.tx, e.Holder())
	switch {
	case f == nil || (f.Key != e.Key && !slices.Contains(f.Held, e.Key)):
		return false, 0, err
	case cause == Expired:
		stays, err = a.prolongEntry(&e)
	case cause != Emptied && f.State == SaveRuns: // the save has begun since the leader's choice
		return true, 0, nil
	}
	return stays, fallbackBytes, err
}

// moveFallback updates the keys by which a fallback names e, because e is about to get another retention.
func (a *opApplier) moveFallback(e TrashEntry, retention TrashRetention) error {
	f, err := getFallback(a.tx, e.Holder())
	if err != nil || f == nil {
		return err
	}

	keys := []*TrashKey{&f.Key, &f.Earlier}
	for i := range f.Held {
		keys = append(keys, &f.Held[i])
	}
	for _, key := range keys {
		if *key == e.Key {
			key.Keep = retention
		}
	}
	return a.putFallback(f)
}
