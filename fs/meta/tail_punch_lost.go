package meta

import (
	"cmp"

	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// PunchLostFileTail turns lost pieces of a PowerCutTailCheck into holes. It is used instead of
// TruncateLostFileTail if a program has written to the file since the power cut, because a truncation would remove
// those newer bytes too.
//
// Errors: fault.Conflict if a piece has changed or has another holder, the file is delegated, or the session that wrote
// the pieces has not ended; fault.Invalid for no pieces or too many.
type PunchLostFileTail struct {
	Ino     Ino
	DataGen uint64          // identifies the PowerCutTailCheck
	Peer    cluster.PeerID  // the last holder of the pieces, which has found that it lacks them
	Missing []extent.Extent // the lost pieces; at most ReportMax
}

func (PunchLostFileTail) kind() *opDescriptor { return punchLostFileTailOp }

var punchLostFileTailOp = registerOp(opSpec[PunchLostFileTail]{
	number:    108,
	name:      "punch out a lost end",
	OpTraits:  OpTraits{Contents, FitsAlways, Proposed},
	sender:    admins,
	readerMay: func(o PunchLostFileTail, c state.ProposalContext) bool { return o.Peer == c.Peer },
	touches:   func(o PunchLostFileTail) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields: func(f *wire.FieldCodec, o *PunchLostFileTail) {
		wire.Uints(f, &o.Ino)
		wire.Uints(f, &o.DataGen)
		wire.Fixed(f, o.Peer[:])
		wire.Field(f, &o.Missing, appendExtents, readExtents)
	},
	apply: withoutResult((*opApplier).punchLostFileTail),
})

func (a *opApplier) punchLostFileTail(op PunchLostFileTail) error {
	if len(op.Missing) == 0 || len(op.Missing) > ReportMax {
		return fault.New("punch", fault.Invalid, "%d pieces", len(op.Missing))
	}

	n, checks, err := a.loadFileAndTailChecks(op.Ino)
	if err != nil {
		return err
	}
	check := checks.byDataGen(op.DataGen)
	if err := a.checkWriterGone(n, check); err != nil {
		return err
	}

	for _, piece := range op.Missing {
		_, rec, err := a.loadCheckedPiece(n.Ino, check, InodeExtentPair{n.Ino, piece}, op.Peer)
		// A piece is lost only if Peer is its last holder. Another holder may still have it.
		if err != nil || len(rec.Location.Peers) > 1 {
			return cmp.Or[error](err, fault.New("punch", fault.Conflict, "%v has other holders", piece.Span.Extent))
		}
		if err := a.dropLostPiece(n, rec); err != nil {
			return err
		}
	}
	a.noteWrite(n, Time(a.proposal.Time), false)
	return a.markLoss(n, check)
}
