package meta

import (
	"dfs/net/wire"
)

// DropMoves drops the oldest move records of some directories, and raises their Inode.RecordedSince accordingly. It is
// bounded: repeat it while Result.More is true.
type DropMoves struct {
	Dirs []OldestMoves // at most DropMovesMax
	Time Time          // of the leader; a record with a later time comes from a wrong clock
}

// OldestMoves names the move records of a directory up to a position.
type OldestMoves struct {
	Dir     Ino
	Through LogPosition
}

// DropMovesMax is the most directories in a DropMoves. It is part of the format.
const DropMovesMax = 256

func (DropMoves) kind() *opDescriptor { return dropMovesOp }

var dropMovesOp = registerOp(opSpec[DropMoves]{
	number:   190,
	name:     "drop move records",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *DropMoves) {
		wire.List(f, &o.Dirs, DropMovesMax, func(m *OldestMoves) {
			wire.Uints(f, &m.Dir)
			wire.Uints(f, &m.Through.Index)
			wire.Uint32s(f, &m.Through.Op, &m.Through.Seq)
		})
		wire.Ints(f, &o.Time)
	},
	apply: (*opApplier).dropMoves,
})

func (a *opApplier) dropMoves(op DropMoves) (result Result, _ error) {
	trash, err := a.trashState()
	if err != nil {
		return Result{}, err
	}

	budget := DropMax
	for _, oldest := range op.Dirs {
		var keys [][]byte
		var newest Time
		err := scanMoves(a.tx, movePrefix(oldest.Dir), func(r MoveRecord) (bool, error) {
			if r.Position.Compare(oldest.Through) > 0 {
				return false, nil
			}
			if len(keys) == budget {
				result.More = true
				return false, nil
			}
			keys = append(keys, moveKey(r.Dir, r.Position))
			newest = max(newest, r.Time)
			return true, nil
		})
		if err := a.deleteAll(keys, err); err != nil {
			return Result{}, err
		}

		if len(keys) > 0 {
			budget -= len(keys)
			trash.Moves -= uint64(len(keys))
			err = a.updateHiddenFields(oldest.Dir, func(dir *Inode) { dir.forgetUntil(min(newest, op.Time)) })
		}
		if err != nil || result.More {
			return result, err
		}
	}
	return result, nil
}
