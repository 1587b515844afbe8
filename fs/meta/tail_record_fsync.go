package meta

import (
	"slices"

	"dfs/cluster/state"
	"dfs/net/wire"
)

// RecordFsync records that an fsync is about to succeed for the first Size bytes of a file, which so leave its unsynced
// tail. If they are missing later, reads fail, and the file is not shortened. Repeat the op while Result.More is true.
type RecordFsync struct {
	Ino  Ino
	Size int64
}

func (RecordFsync) kind() *opDescriptor { return recordFsyncOp }

var recordFsyncOp = registerOp(opSpec[RecordFsync]{
	number:    105,
	name:      "record an fsync",
	OpTraits:  upkeepTraits,
	sender:    users,
	readerMay: func(RecordFsync, state.ProposalContext) bool { return true },
	// The op names its file, so that a mount sends it only after the file's queued commits.
	touches: func(o RecordFsync) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *RecordFsync) {
		wire.Uints(f, &o.Ino)
		wire.Ints(f, &o.Size)
	},
	apply: (*opApplier).recordFsync,
})

func (a *opApplier) recordFsync(op RecordFsync) (Result, error) {
	appends, err := unsyncedAppendsOf(a.tx, op.Ino)
	if err != nil {
		return Result{}, err
	}

	// Unsynced ranges that begin below Size now begin there. That empties those which the fsync covers whole.
	appends = slices.DeleteFunc(appends, func(commit unsyncedCommit) bool { return commit.from >= op.Size })
	for _, commit := range appends[:min(len(appends), DropMax)] {
		commit.from = op.Size
		if err := a.tx.Set(commit.key, commit.encode()); err != nil {
			return Result{}, err
		}
	}

	// The file was whole at this fsync, so no running check may shorten it any more.
	checks, err := getTailChecks(a.tx, op.Ino)
	if err == nil && len(checks) > 0 {
		for i := range checks {
			checks[i].fsynced = true
		}
		err = a.putTailChecks(op.Ino, checks)
	}
	return Result{More: len(appends) > DropMax}, err
}
