package meta

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// SetAccessTimes reports when inodes were last read. The atime of Inos[i] becomes Times[i] if that is later. Nothing
// else changes. Inodes that are gone or delegated to another session are skipped. There may be at most ListMax inodes.
type SetAccessTimes struct {
	Inos  []Ino
	Times []Time
}

func (SetAccessTimes) kind() *opDescriptor { return setAccessTimesOp }

var setAccessTimesOp = registerOp(opSpec[SetAccessTimes]{
	number:   24,
	name:     "set access times",
	OpTraits: OpTraits{AccessTime, FitsAlways, Batched},
	sender:   users,
	touches:  func(o SetAccessTimes) TouchedInodes { return TouchedInodes{Inos: o.Inos} },
	fields: func(f *wire.FieldCodec, o *SetAccessTimes) {
		inosFields(f, &o.Inos)
		if f.Reading() && len(o.Inos) > 0 {
			o.Times = make([]Time, len(o.Inos))
		}
		for i := range o.Times {
			wire.Ints(f, &o.Times[i])
		}
	},
	apply: withoutResult((*opApplier).setAccessTimes),
})

func (a *opApplier) setAccessTimes(op SetAccessTimes) error {
	if len(op.Inos) > ListMax || len(op.Times) != len(op.Inos) {
		return fault.New("accessed", fault.Invalid, "%d inodes, %d times", len(op.Inos), len(op.Times))
	}
	for i, ino := range op.Inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return err
		}

		// A file that is gone or delegated to another mount does not fail the rest of the list.
		if n == nil || (n.DelegatedTo != 0 && n.DelegatedTo != a.proposal.Session) {
			continue
		}

		// An atime goes back only if the stored one is from a fast clock. One after the ctime stays even then, because
		// a program may have set it.
		if n.Atime >= op.Times[i] && (n.Atime > n.Ctime || !a.isFromFastClock(n.Atime, op.Times[i])) {
			continue
		}
		n.Atime = op.Times[i]
		a.touch(n)
	}
	return nil
}
