package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// PunchHole removes the blocks in [Off, Off+N) from a file, so that they read as zeros. The size does not change. One
// op removes the first DropMax records at most; repeat it while Result.More is true. The blocks are freed at once, as
// with a truncation, because there is no new version that a power cut could lose. A hole beyond the end is no error.
//
// Errors: fault.Stale, IsDir; Invalid: not a file, or not whole blocks; TooBig.
type PunchHole struct {
	Ino    Ino
	Off, N int64
	Mtime  Time // strictly increases, as with a Commit; 0 does not change it
	Time   Time // when the hole was punched, for the ctime
}

func (PunchHole) kind() *opDescriptor { return punchHoleOp }

var punchHoleOp = registerOp(opSpec[PunchHole]{
	number:   22,
	name:     "punch a hole",
	OpTraits: OpTraits{Contents, FitsAlways, Proposed},
	sender:   users,
	userMay:  func(a *opApplier, o PunchHole) (bool, error) { return a.nonRootMay(o.Ino, acl.MayWrite) },
	touches:  func(o PunchHole) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *PunchHole) {
		wire.Uints(f, &o.Ino)
		wire.Ints(f, &o.Off, &o.N)
		wire.Ints(f, &o.Mtime, &o.Time)
	},
	apply: (*opApplier).punchHole,
})

func (a *opApplier) punchHole(op PunchHole) (Result, error) {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return Result{}, err
	}

	a.resultInode = n
	if err := checkRange("punch", n, op.Off, op.N); err != nil {
		return Result{}, err
	}
	if op.N%blockstore.Size != 0 {
		return Result{}, fault.New("punch", fault.Invalid, "%d bytes", op.N)
	}

	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return Result{}, err
	}
	limit, err := a.history.dropLimit()
	if err != nil {
		return Result{}, err
	}

	overlapping, more, err := a.firstOverlapping(n, op.Off, op.Off+op.N, limit)
	if err != nil {
		return Result{}, err
	}
	removedSpans, err := a.removeRange(n, truncations, overlapping, op.Off, op.Off+op.N)
	if err != nil {
		return Result{}, err
	}
	if err := a.freeAllBlocks(removedSpans); err != nil {
		return Result{}, err
	}
	// Reads skip doomed records, so removing only those changes no bytes.
	if slices.ContainsFunc(overlapping, func(rec extentRecord) bool { return !truncations.isDoomed(rec) }) {
		a.noteWrite(n, op.Time, false)
	}
	a.noteReplacedRanges(n, ByteRange{op.Off, op.Off + op.N})
	a.setWriteTimes(n, op.Mtime, op.Time)
	return Result{More: more}, nil
}

// checkRange returns an error unless n is a regular file, and the range is not empty, begins at a block boundary and
// ends within SizeMax. what names the op in the error.
func checkRange(what string, n *loadedInode, off, size int64) error {
	switch {
	case n.Type == Dir:
		return fault.New(what, fault.IsDir, "inode %d", n.Ino)
	case n.Type != File:
		return fault.New(what, fault.Invalid, "inode %d is no file", n.Ino)
	case off < 0 || off%blockstore.Size != 0 || size <= 0:
		return fault.New(what, fault.Invalid, "%d bytes at %d", size, off)
	case off > SizeMax-size:
		return fault.New(what, fault.TooBig, "%d bytes at %d", size, off)
	}
	return nil
}
