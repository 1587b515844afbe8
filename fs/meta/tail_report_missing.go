package meta

import (
	"cmp"
	"slices"

	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// ReportMissingFileTail says which pieces of a PowerCutTailCheck a peer lacks, and begins the check if necessary. The
// peer is removed from the holders of these pieces. If it is the last holder of one, that piece is lost. A lost piece
// of a shadow becomes a hole at once. One of the file waits for a TruncateLostFileTail or a PunchLostFileTail.
//
// fault.Conflict: the file has changed since the peer has looked.
type ReportMissingFileTail struct {
	Ino     Ino
	DataGen uint64 // of the check
	Peer    cluster.PeerID
	In      Ino             // the file, or its shadow that has the pieces
	Missing []extent.Extent // at most ReportMax
	Final   bool            // the peer has nothing more to report
}

func (ReportMissingFileTail) kind() *opDescriptor { return reportMissingFileTailOp }

var reportMissingFileTailOp = registerOp(opSpec[ReportMissingFileTail]{
	number:    106,
	name:      "report on an unsynced end",
	OpTraits:  upkeepTraits,
	sender:    admins,
	readerMay: func(o ReportMissingFileTail, c state.ProposalContext) bool { return o.Peer == c.Peer },
	fields: func(f *wire.FieldCodec, o *ReportMissingFileTail) {
		wire.Uints(f, &o.Ino, &o.In)
		wire.Uints(f, &o.DataGen)
		wire.Fixed(f, o.Peer[:])
		wire.Field(f, &o.Missing, appendExtents, readExtents)
		wire.Bools(f, &o.Final)
	},
	apply: withoutResult((*opApplier).reportMissingFileTail),
})

// ReportMax is the most pieces or files in one op about lost tails, which limits its writes. It is part of the format.
const ReportMax = 128

func (a *opApplier) reportMissingFileTail(op ReportMissingFileTail) error {
	if len(op.Missing) > ReportMax {
		return fault.New("report", fault.TooBig, "%d pieces", len(op.Missing))
	}

	checks, err := a.loadOrBeginTailCheck(op.Ino, op.DataGen)
	if err != nil {
		return err
	}

	check := checks.byDataGen(op.DataGen)
	reporter := []cluster.PeerID{op.Peer}
	for _, e := range op.Missing {
		n, rec, err := a.loadCheckedPiece(op.Ino, check, InodeExtentPair{op.In, e}, op.Peer)
		if err != nil {
			return err
		}

		rest := rec.Extent
		rest.Location.Peers = withoutPeers(rest.Location.Peers, reporter)
		switch {
		case len(rest.Location.Peers) > 0:
			err = a.replaceExtents(ReplaceExtents{Ino: n.Ino, Old: extent.Map{rec.Extent}, New: extent.Map{rest}},
				a.addNewExtent, false)
		case n.Ino.IsShadow():
			err = a.dropLostPiece(n, rec)
		default:
			check.Lost = min(check.Lost, rec.Off)
			op.Final = false
		}
		if err != nil {
			return err
		}
	}

	// The last holder of a lost piece stays in Waiting, so the check lasts until the file is truncated or punched.
	if op.Final {
		check.Waiting = withoutPeers(check.Waiting, reporter)
	}
	return a.putTailChecks(op.Ino, checks)
}

// loadOrBeginTailCheck returns the checks of a file, with one for the given DataGen among them. If that check must
// begin, the file must still have this DataGen; otherwise the error is fault.Conflict.
func (a *opApplier) loadOrBeginTailCheck(ino Ino, dataGen uint64) (PowerCutTailChecks, error) {
	checks, err := getTailChecks(a.tx, ino)
	if err != nil || checks.byDataGen(dataGen) != nil {
		return checks, err
	}
	n, err := a.loadInode(ino)
	if err != nil || n == nil || n.DataGen != dataGen {
		return nil, cmp.Or[error](err, fault.New("report", fault.Conflict, "inode %d has changed", ino))
	}
	c, err := checks.nextCheck(a.tx, &n.Inode)
	return slices.Insert(checks, 0, c), err
}

// loadCheckedPiece returns the inode and the record of the piece m. The error is fault.Conflict unless the piece is
// still in the map of the file or of one of its shadows, is covered by the check c, and names holder.
func (a *opApplier) loadCheckedPiece(
	file Ino, c *PowerCutTailCheck, m InodeExtentPair, holder cluster.PeerID,
) (*loadedInode, extentRecord, error) {
	errChanged := fault.New("report", fault.Conflict, "inode %d changed at %d", m.Ino, m.Extent.Off)
	n, err := a.loadInode(m.Ino)
	if err != nil || n == nil || (n.Ino != file && !(n.Ino.IsShadow() && n.Parent == file)) {
		return nil, extentRecord{}, cmp.Or[error](err, errChanged)
	}

	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return nil, extentRecord{}, err
	}
	rec, found, err := a.loadRecord(n.Ino, m.Extent.End())
	if !found || rec.Span != m.Extent.Span || truncations.isDoomed(rec) || !c.covers(n.Ino, rec) ||
		!slices.Contains(rec.Location.Peers, holder) {
		return nil, extentRecord{}, cmp.Or[error](err, errChanged)
	}
	return n, rec, nil
}

// dropLostPiece makes a hole of a lost piece, also in the snapshots that see it.
func (a *opApplier) dropLostPiece(n *loadedInode, rec extentRecord) error {
	return cmp.Or(a.dropRecord(n, rec), a.freeBlocks(rec.toFreedSpan()))
}
