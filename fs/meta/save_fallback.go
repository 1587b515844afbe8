package meta

import (
	"slices"

	"dfs/net/cluster"
	"dfs/net/wire"
)

// Between the truncation of a file and the commit of its new contents, a version has the only whole text. Since
// level.Everyday the state marks that version as the file's fallback, until the mount reports a complete save.

// FallbackMax is the size of the largest file that gets a fallback. It is part of the format.
const FallbackMax = 16 << 20

// SaveState says how far a save has got. The numbers are stored.
type SaveState uint8

const (
	SaveRuns     SaveState = iota
	SaveClosed             // the file is closed, and all its bytes are committed
	SaveDoubtful           // likewise, but the new contents may be incomplete
	SaveFailed             // its last write was refused
	// since level.WayBack, and only in ReportFileSaveOutcomes: a write was refused, but the save may go on
	SaveRefused
	// since level.TrueResults, and in no report: the file has replaced one with held texts (save_inherit_hold.go)
	SaveInherited
)

// Fallback is the version that a file had before a save that is not known to be complete.
type Fallback struct {
	File  Ino
	Key   TrashKey
	Bytes int64 // the size of the version
	Peer  cluster.PeerID
	State SaveState // never SaveClosed
	Index uint64    // of the log entry that set State
	Time  Time      // of that op

	// Earlier is the fallback before this one, if this one may be a fragment. The trash may no longer have it.
	Earlier      TrashKey
	EarlierBytes int64

	// Held has the texts from before saves with a refused write (save_held_versions.go). The trash may no longer have
	// them.
	Held []TrashKey

	heldBytes int64 // the size of the longest of them; not stored, and set only by FallbackOf
}

// MayBeFragment reports whether the present contents of s's file may be the fragment of a killed program, so that the
// next save must keep both. A large fragment would leave that save too little to borrow.
func (f *Fallback) MayBeFragment(file *Inode) bool {
	return file.Size < f.Bytes && file.Size <= FallbackMax/2
}

// ServesNextSave reports whether s also serves the next save of its file, whose present contents are not worth a
// fallback.
func (f *Fallback) ServesNextSave(file *Inode) bool {
	return file.Size == 0 || (f.State == SaveFailed && file.DataGen <= f.Index)
}

// OldSize returns the size of the longest text that s keeps.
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
	d := wire.NewReader(b)
	f.fields(d.Fields())
	return f, wrapCorrupt("fallback", d.Done())
}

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

// beginSave gives n, which is about to be emptied, a fallback. version is zero if its contents are not kept.
func (a *opApplier) beginSave(n *loadedInode, op SetAttr, version TrashKey) error {
	if op.Mask&Saving == 0 || a.isTry {
		return nil
	}

	fallback, err := a.currentFallback(&n.Inode)
	if err != nil {
		return err
	}

	// After a failed or empty save, the old fallback still has the last whole text, so it stays.
	retry := fallback != nil &&
		(fallback.ServesNextSave(&n.Inode) || (op.Mask&SavingAgain != 0 && fallback.Peer == a.proposal.Peer))
	switch {
	case retry:
	case version == (TrashKey{}) || n.Size > FallbackMax:
		if fallback == nil || len(fallback.Held) == 0 { // otherwise the end of this save decides about the held texts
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

// fallbackForEntry returns the fallback that an entry is, or nil.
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

// fallbackBytes is the share of an op's bytes that a fallback takes in a DropTrash, for the further keys that change.
const fallbackBytes = 4 * inodeBytesApprox

// isKeptAsFallback reports whether a DropTrash leaves e in the trash, and the bytes that a fallback adds to that op.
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

// moveFallback lets the fallback of a file follow one of its versions to another Keep.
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
