package meta

import (
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// A piece lags if its goal or its stripe survives fewer failures than the layout that its file has or will inherit. The
// histogram calls such a piece safe, because it knows only the goals. So since level.Level28, each op that may cause a
// lag notes that in the LayoutLag, unless a MoveStage covers it. The leader then searches the maps, and removes the
// LayoutLag once no piece lags.

// LayoutLag says that some pieces may lag. It is the zero value if none does.
type LayoutLag struct {
	Noted    uint64     // log index of the last op that may have caused a lag
	Failures uint8      // the lagging pieces survive at least this many failures
	InFiles  bool       // files may have such pieces, and not only shadows
	Example  FileOffset // the weakest piece that the last search has found, if any
}

var layoutLagKey = []byte{tag, '<'}

func (l *LayoutLag) fields(f *wire.FieldCodec) {
	wire.Uints(f, &l.Noted)
	wire.Byte(f, &l.Failures)
	wire.Bools(f, &l.InFiles)
	wire.Uints(f, &l.Example.Ino)
	wire.Ints(f, &l.Example.Off)
}

// Degrades reports whether these members could make the lagging pieces survive more failures.
func (l LayoutLag) Degrades(members *placement.RedundancyChecker) bool {
	return l.Noted != 0 && int(l.Failures) < members.FailuresMax()
}

// LayoutLag returns what the state knows of lagging pieces.
func (v *StateView) LayoutLag() (LayoutLag, error) { return readLayoutLag(v.r) }

func readLayoutLag(r stateReader) (lag LayoutLag, err error) {
	b, found, err := r.Get(layoutLagKey)
	if err != nil || !found {
		return lag, err
	}
	err = wire.ReadFields(b, lag.fields)
	return lag, wrapCorrupt("layout lag", err)
}

// RecordLayoutLag records the result of a search for lagging pieces. Since level.Level28.
type RecordLayoutLag struct {
	// Noted is the LayoutLag.Noted from before the search. It is 0 if the piece was found by chance, and then the op
	// asks for a search.
	Noted    uint64
	Weakest  FileOffset // the zero value if no piece lags
	Failures uint8      // that Weakest survives
}

func (RecordLayoutLag) kind() *opDescriptor { return recordLayoutLagOp }

var recordLayoutLagOp = registerOp(opSpec[RecordLayoutLag]{
	number:   210,
	name:     "record data that lags behind its layout",
	level:    level.Level28,
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *RecordLayoutLag) {
		wire.Uints(f, &o.Noted)
		wire.Uints(f, &o.Weakest.Ino)
		wire.Ints(f, &o.Weakest.Off)
		wire.Byte(f, &o.Failures)
	},
	apply: withoutResult((*opApplier).recordLayoutLag),
})

func (a *opApplier) recordLayoutLag(op RecordLayoutLag) error {
	if op.Noted == 0 {
		return a.noteLag(int(op.Failures), true)
	}
	lag, err := readLayoutLag(a.tx)
	if err != nil || lag.Noted == 0 {
		return err
	}

	// If a lag was noted during the search, the search may have missed weaker pieces.
	if lag.Noted == op.Noted {
		if op.Weakest.Ino == 0 {
			return a.tx.Delete(layoutLagKey)
		}
		lag.Failures = op.Failures
	}
	lag.Example = op.Weakest
	return a.tx.Set(layoutLagKey, wire.AppendFields(nil, lag.fields))
}

// PlanLagReport returns the op that asks for a search because of p. needed is false if the LayoutLag covers p already,
// or if the format level has none.
func (v *StateView) PlanLagReport(p *LaggingPiece) (op RecordLayoutLag, needed bool, err error) {
	if formatLevel, err := state.NewView(v.r).Level(); err != nil || formatLevel < level.Level28 {
		return op, false, err
	}
	lag, err := v.LayoutLag()
	covered := lag.Noted != 0 && lag.Failures <= p.Failures && (lag.InFiles || p.Ino.IsShadow())
	return RecordLayoutLag{Weakest: p.FileOffset, Failures: p.Failures}, err == nil && !covered, err
}

// noteLag notes that pieces which survive the given number of failures may lag: in shadows, or also in files.
func (a *opApplier) noteLag(failures int, inFiles bool) error {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Level28 {
		return err
	}
	old, err := readLayoutLag(a.tx)
	if err != nil {
		return err
	}

	lag := old
	if old.Noted == 0 || failures < int(old.Failures) {
		lag.Failures = uint8(failures)
	}
	lag.Noted = a.proposal.Index
	lag.InFiles = old.InFiles || inFiles
	if lag == old {
		return nil
	}
	return a.tx.Set(layoutLagKey, wire.AppendFields(nil, lag.fields))
}

// noteLagIfRaised notes a lag if n has got a layout that survives more failures than old, and has data that no
// MoveStage brings up to date: in snapshots, or awaiting a conversion to stripes. The latter does not apply to a move.
func (a *opApplier) noteLagIfRaised(n *loadedInode, old placement.Redundancy, moved bool) error {
	failures := n.Layout.As(old).ToleratedFailures()
	if failures >= n.Layout.ToleratedFailures() {
		return nil
	}
	if n.Layout.IsStriped() && !moved && n.mayHaveExtents() {
		return a.noteLag(failures, true)
	}
	if follows, err := a.shadowsMayFollow(n); err != nil || !follows {
		return err
	}
	return a.noteLag(failures, false)
}

// mayHaveExtents reports whether n is a directory with entries, or a file with data outside of its inode.
func (n *loadedInode) mayHaveExtents() bool {
	return (n.Type == Dir && n.Size > 0) || (n.Type == File && n.Blocks > 0 && !n.isAllInline())
}

// shadowsMayFollow reports whether some shadow may take its layout from n; see shadowLayout.
func (a *opApplier) shadowsMayFollow(n *loadedInode) (found bool, err error) {
	info, err := a.history.loadSnapshotInfo()
	if err != nil || info.newestNumber == 0 {
		return false, err
	}

	prefix := shadowPrefix(n.Ino)
	if n.Type == Dir {
		// The shadows of deleted files follow the directories that they were in.
		if _, existed, err := getInode(snapshotReader{a.tx, info.newestNumber}, n.Ino); err != nil || !existed {
			return false, err
		}
		prefix = keyPrefix('Y')
	}
	err = a.tx.Scan(prefix, nil, func(_, _ []byte) bool {
		found = true
		return false
	})
	return found, err
}
