package meta

import (
	"cmp"

	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// PunchLostFileTail turns lost pieces of a PowerCutTailCheck into holes. Peer is their last holder, and lacks them. The
// op takes the place of TruncateLostFileTail if a program has written to the file since the power cut, because a
// truncation would take those bytes too.
//
// fault.Conflict: the pieces have changed, the file is delegated, or the writer of the pieces has not ended.
type PunchLostFileTail struct {
	Ino     Ino
	DataGen uint64 // of the check
	Peer    cluster.PeerID
	Missing []extent.Extent // at most ReportMax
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
