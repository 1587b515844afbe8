package meta

import (
	"cmp"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/wire"
)

// A file that has lost its end looks sound. So since level.OnlyCopy it has a key, which says whether people have dealt
// with the loss. An older loss shows only in Inode.LostEnd, until a NoteLostEnds gives it a key.

// The values of the key.
const (
	cutOpen    = "o"
	cutSettled = "s" // the file was rewritten, or the loss accepted
)

func cutFileKey(i Ino) []byte { return be(prefix('c'), uint64(i)) }

// NoteLostEnds lists files that have lost their ends before level.OnlyCopy, or accepts losses. It skips other files.
type NoteLostEnds struct {
	Inos   []Ino  // at most ReportMax
	Accept uint64 // losses up to this log index are accepted
}

func (NoteLostEnds) kind() *opKind { return noteCutsOp }

var noteCutsOp = describe(opSpec[NoteLostEnds]{
	number: 150, name: "note lost ends", level: level.OnlyCopy, OpTraits: upkeep,
	sender: admins, readerMay: func(o NoteLostEnds, _ state.ProposalContext) bool { return o.Accept == 0 },
	fields: func(f *wire.FieldCodec, o *NoteLostEnds) {
		wire.List(f, &o.Inos, ReportMax, func(i *Ino) { wire.Uints(f, i) })
		wire.Uints(f, &o.Accept)
	},
	apply: plain((*opApplier).noteCuts),
})

func (a *opApplier) noteCuts(op NoteLostEnds) error {
	for _, ino := range op.Inos {
		n, open, err := openCut(a.tx, ino)
		switch {
		case err != nil || !open:
		case n.Loss.DataGen <= op.Accept:
			err = a.setCut(&n, cutSettled)
		default:
			err = a.setCut(&n, cutOpen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// openCut returns a file, and whether it has a loss that nobody has dealt with.
func openCut(r stateReader, ino Ino) (Inode, bool, error) {
	n, there, err := getInode(r, ino)
	if err != nil || !there {
		return n, false, err
	}
	value, listed, err := r.Get(cutFileKey(ino))
	return n, string(value) == cutOpen || (!listed && n.LostEnd()), err
}

// setCut sets the key of a file that has ever lost its end. The value "" deletes it.
func (a *opApplier) setCut(n *Inode, value string) error {
	if n.Loss == (EndLoss{}) {
		return nil
	}
	if now, err := a.form.levelIn(a.tx); err != nil || now < level.OnlyCopy {
		return err
	}
	if value == "" {
		return a.tx.Delete(cutFileKey(n.Ino))
	}
	return a.tx.Set(cutFileKey(n.Ino), []byte(value))
}

// settleCutIf settles the loss of a file if all its bytes are replaced. Appends and patches bring nothing back.
func (a *opApplier) settleCutIf(rewritten bool, n *loadedInode) error {
	if !rewritten {
		return nil
	}
	return a.setCut(&n.Inode, cutSettled)
}

// coverAll reports whether sorted extents leave no byte of a file of this size.
func coverAll(list []extent.Extent, size int64) bool {
	var end int64
	for i := 0; i < len(list) && list[i].Off == end; i++ {
		end = list[i].End()
	}
	return end > 0 && end >= size
}

// CutFiles returns the files that have a name, and a lost end that nobody has dealt with. Of those without a key it
// finds only the given ones.
func (v *FullView) CutFiles(unlisted []Ino) (files []Inode, _ error) {
	inos := slices.Clone(unlisted)
	err := v.r.Scan(prefix('c'), cutFileKey(0), func(k, value []byte) bool {
		if string(value) == cutOpen {
			inos = append(inos, Ino(number(k, 2)))
		}
		return true
	})

	slices.Sort(inos)
	for _, ino := range slices.Compact(inos) {
		n, open, readErr := openCut(v.r, ino)
		err = cmp.Or(err, readErr)
		if open && n.Nlink > 0 {
			files = append(files, n)
		}
	}
	return files, err
}

// UnlistedCuts returns the files with a lost end and without a key, among so many inodes after the given one. next is 0
// at the end.
func (v *FullView) UnlistedCuts(after Ino, limit int) (found []Ino, next Ino, err error) {
	err = scan(v.r, prefix('i'), inodeKey(after+1), func(k, b []byte) (bool, error) {
		ino := Ino(number(k, 2))
		if ino.slot() != live {
			return false, nil
		}
		n, err := decodeInode(ino, b)
		if n.LostEnd() {
			found = append(found, ino)
		}
		limit--
		if limit == 0 {
			next = ino
		}
		return limit > 0, err
	})

	found = slices.DeleteFunc(found, func(ino Ino) bool {
		_, listed, readErr := v.r.Get(cutFileKey(ino))
		err = cmp.Or(err, readErr)
		return listed
	})
	return found, next, err
}
