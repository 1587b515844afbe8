package meta

import (
	"cmp"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/wire"
)

// A file that has lost its tail looks sound, so people must be told. Since level.OnlyCopy such a file has a key, which
// says whether they have dealt with the loss. An older loss shows only in Inode.HasLostTail, until a
// RecordLostFileTails gives it a key.

// The values under lostTailKey.
const (
	lossOpen    = "o" // nobody has dealt with the loss
	lossSettled = "s" // the file was rewritten, or the loss accepted
)

func lostTailKey(i Ino) []byte { return appendUint64(keyPrefix('c'), uint64(i)) }

// RecordLostFileTails updates the keys of files with an open loss. It settles the losses that happened up to Accept.
// The others stay open, and get a key if they are from before level.OnlyCopy. It skips files without an open loss.
type RecordLostFileTails struct {
	Inos   []Ino  // at most ReportMax
	Accept uint64 // losses up to this log index are accepted
}

func (RecordLostFileTails) kind() *opDescriptor { return recordLostFileTailsOp }

var recordLostFileTailsOp = registerOp(opSpec[RecordLostFileTails]{
	number:    150,
	name:      "note lost ends",
	OpTraits:  upkeepTraits,
	sender:    admins,
	readerMay: func(o RecordLostFileTails, _ state.ProposalContext) bool { return o.Accept == 0 },
	fields: func(f *wire.FieldCodec, o *RecordLostFileTails) {
		wire.List(f, &o.Inos, ReportMax, func(i *Ino) { wire.Uints(f, i) })
		wire.Uints(f, &o.Accept)
	},
	apply: withoutResult((*opApplier).recordLostFileTails),
})

func (a *opApplier) recordLostFileTails(op RecordLostFileTails) error {
	for _, ino := range op.Inos {
		n, open, err := hasOpenLoss(a.tx, ino)
		switch {
		case err != nil || !open:
		case n.Loss.DataGen <= op.Accept:
			err = a.setLossStatus(&n, lossSettled)
		default:
			err = a.setLossStatus(&n, lossOpen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasOpenLoss returns a file, and whether it has a loss that nobody has dealt with.
func hasOpenLoss(r stateReader, ino Ino) (Inode, bool, error) {
	n, found, err := getInode(r, ino)
	if err != nil || !found {
		return n, false, err
	}
	value, listed, err := r.Get(lostTailKey(ino))
	return n, string(value) == lossOpen || (!listed && n.HasLostTail()), err
}

// setLossStatus stores lossOpen or lossSettled for n, or deletes its key if value is "". It does nothing for a file
// that has never lost its tail, or below level.OnlyCopy.
func (a *opApplier) setLossStatus(n *Inode, value string) error {
	if n.Loss == (FileStampAfterTailLoss{}) {
		return nil
	}
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.OnlyCopy {
		return err
	}
	if value == "" {
		return a.tx.Delete(lostTailKey(n.Ino))
	}
	return a.tx.Set(lostTailKey(n.Ino), []byte(value))
}

// settleLossIf settles the loss of a file if rewritten says that the op replaces all its bytes. Appends and partial
// writes bring nothing back, so they leave the loss open.
func (a *opApplier) settleLossIf(rewritten bool, n *loadedInode) error {
	if !rewritten {
		return nil
	}
	return a.setLossStatus(&n.Inode, lossSettled)
}

// coverAll reports whether the sorted extents cover a file of this size from its start, without a gap.
func coverAll(list []extent.Extent, size int64) bool {
	var end int64
	for i := 0; i < len(list) && list[i].Off == end; i++ {
		end = list[i].End()
	}
	return end > 0 && end >= size
}

// FilesWithLostTail returns the files that have a name and an open loss. It finds files without a key only among
// unlisted; see UnlistedLostTails.
func (v *StateView) FilesWithLostTail(unlisted []Ino) (files []Inode, _ error) {
	inos := slices.Clone(unlisted)
	err := v.r.Scan(keyPrefix('c'), lostTailKey(0), func(k, value []byte) bool {
		if string(value) == lossOpen {
			inos = append(inos, Ino(uint64At(k, 2)))
		}
		return true
	})

	slices.Sort(inos)
	for _, ino := range slices.Compact(inos) {
		n, open, readErr := hasOpenLoss(v.r, ino)
		err = cmp.Or(err, readErr)
		if open && n.Nlink > 0 {
			files = append(files, n)
		}
	}
	return files, err
}

// UnlistedLostTails returns the files that have lost their tails, but have no key. It reads up to limit inodes after
// the given one. next is the inode after which to go on, or 0 at the end.
func (v *StateView) UnlistedLostTails(after Ino, limit int) (found []Ino, next Ino, err error) {
	err = scan(v.r, keyPrefix('i'), inodeKey(after+1), func(k, b []byte) (bool, error) {
		ino := Ino(uint64At(k, 2))
		if ino.slot() != liveSlot {
			return false, nil
		}
		n, err := decodeInode(ino, b)
		if n.HasLostTail() {
			found = append(found, ino)
		}
		limit--
		if limit == 0 {
			next = ino
		}
		return limit > 0, err
	})

	found = slices.DeleteFunc(found, func(ino Ino) bool {
		_, listed, readErr := v.r.Get(lostTailKey(ino))
		err = cmp.Or(err, readErr)
		return listed
	})
	return found, next, err
}
