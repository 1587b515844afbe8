package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReserveInos reserves inode numbers, so that a mount can create inodes without asking the log (Create.Ino).
// Result.Inode.Ino is the first of Count numbers. They are never handed out again, even if they stay unused.
type ReserveInos struct{ Count uint64 }

func (ReserveInos) kind() *opDescriptor { return reserveInosOp }

var reserveInosOp = registerOp(opSpec[ReserveInos]{
	number:   15,
	name:     "reserve inode numbers",
	OpTraits: upkeepTraits,
	sender:   users,
	fields:   func(f *wire.FieldCodec, o *ReserveInos) { wire.Uints(f, &o.Count) },
	apply:    (*opApplier).reserveInos,
})

func (a *opApplier) reserveInos(op ReserveInos) (Result, error) {
	if op.Count == 0 || op.Count > ReserveMax {
		return Result{}, fault.New("reserve", fault.Invalid, "%d inodes", op.Count)
	}
	c, err := a.editCounters()
	if err != nil {
		return Result{}, err
	}
	first := c.nextIno
	c.nextIno += Ino(op.Count)
	return Result{Inode: Inode{Ino: first, Type: File}}, nil
}

// checkReserved returns fault.Invalid unless ino was handed out and no inode has it. next is the first number that was
// not handed out yet.
func (a *opApplier) checkReserved(ino, next Ino) error {
	if ino <= Root || ino >= next {
		return fault.New("create", fault.Invalid, "inode %d is not reserved", ino)
	}
	if _, found, err := getInode(a.tx, ino); err != nil || !found {
		return err
	}
	return fault.New("create", fault.Invalid, "inode %d exists already", ino)
}
