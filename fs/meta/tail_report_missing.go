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
// peer leaves the locations of the pieces. If it is the last holder of one, that piece is lost. In a shadow it becomes
// a hole at once, and in the file it waits for a TruncateLostFileTail or a PunchLostFileTail.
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

// ReportMax limits the writes of a ReportMissingFileTail. It is part of the format.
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

	// The last holder of a lost piece keeps waiting, so the check lasts until the file is cut or punched.
	if op.Final {
		check.Waiting = withoutPeers(check.Waiting, reporter)
	}
	return a.putTailChecks(op.Ino, checks)
}

// loadOrBeginTailCheck returns the checks of a file. It adds the one with the given DataGen, if that has not begun.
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

// loadCheckedPiece returns the record of m and the inode that has it, if a check of the file covers it and names the
// peer.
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
