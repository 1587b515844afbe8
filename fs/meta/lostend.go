package meta

import (
	"cmp"
	"errors"
	"math"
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

// ReportMax limits the writes of a ReportMissingFileTail. It is part of the format.
const ReportMax = 128

func (ReportMissingFileTail) kind() *opDescriptor { return reportMissingEndOp }

var reportMissingEndOp = registerOp(opSpec[ReportMissingFileTail]{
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
	apply: withoutResult((*opApplier).reportMissingTail),
})

func (a *opApplier) reportMissingTail(op ReportMissingFileTail) error {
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
) (*loadedInode, storedFileExtent, error) {
	errChanged := fault.New("report", fault.Conflict, "inode %d changed at %d", m.Ino, m.Extent.Off)
	n, err := a.loadInode(m.Ino)
	if err != nil || n == nil || (n.Ino != file && !(n.Ino.IsShadow() && n.Parent == file)) {
		return nil, storedFileExtent{}, cmp.Or[error](err, errChanged)
	}

	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return nil, storedFileExtent{}, err
	}
	rec, found, err := a.loadRecord(n.Ino, m.Extent.End())
	if !found || rec.Span != m.Extent.Span || truncations.isDoomed(rec) || !c.covers(n.Ino, rec) ||
		!slices.Contains(rec.Location.Peers, holder) {
		return nil, storedFileExtent{}, cmp.Or[error](err, errChanged)
	}
	return n, rec, nil
}

// dropLostPiece makes a hole of a lost piece, also in the snapshots that see it.
func (a *opApplier) dropLostPiece(n *loadedInode, rec storedFileExtent) error {
	return cmp.Or(a.dropRecord(n, rec), a.freeBlocks(rec.toFreedSpan()))
}

// TruncateLostFileTail truncates a file at PowerCutTailCheck.Lost. The state has all the proof, so every peer may
// propose it.
//
// fault.Conflict: nothing is lost, the file is delegated, or its writer has not ended.
type TruncateLostFileTail struct{ Ino Ino }

func (TruncateLostFileTail) kind() *opDescriptor { return cutLostEndOp }

var cutLostEndOp = registerOp(opSpec[TruncateLostFileTail]{
	number:    107,
	name:      "cut off a lost end",
	OpTraits:  OpTraits{Contents, FitsAlways, Proposed},
	sender:    admins,
	readerMay: func(TruncateLostFileTail, state.ProposalContext) bool { return true },
	touches:   func(o TruncateLostFileTail) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Ino}} },
	fields:    func(f *wire.FieldCodec, o *TruncateLostFileTail) { wire.Uints(f, &o.Ino) },
	apply:     withoutResult((*opApplier).truncateLostTail),
})

func (a *opApplier) truncateLostTail(op TruncateLostFileTail) error {
	n, checks, err := a.loadFileAndTailChecks(op.Ino)
	if err != nil {
		return err
	}

	check := checks.byDataGen(n.DataGen)
	if err := a.checkWriterGone(n, check); err != nil {
		return err
	}
	if !check.CanCut(n.Inode) {
		return fault.New("cut", fault.Conflict, "inode %d has no lost end", n.Ino)
	}

	if err := a.setSize(n, SetAttr{Size: check.Lost, Time: n.Mtime}); err != nil {
		return err
	}
	if err := a.markLoss(n, check); err != nil {
		return err
	}

	check.DataGen = n.DataGen // another holder may have lost an earlier piece
	return a.putTailChecks(n.Ino, checks)
}

// PunchLostFileTail makes holes of pieces of a PowerCutTailCheck that Peer, their last holder, lacks. It takes the
// place of TruncateLostFileTail if a program has written to the file since the power cut.
//
// fault.Conflict: the pieces have changed, the file is delegated, or the writer of the pieces has not ended.
type PunchLostFileTail struct {
	Ino     Ino
	DataGen uint64 // of the check
	Peer    cluster.PeerID
	Missing []extent.Extent // at most ReportMax
}

func (PunchLostFileTail) kind() *opDescriptor { return punchLostEndOp }

var punchLostEndOp = registerOp(opSpec[PunchLostFileTail]{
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
	apply: withoutResult((*opApplier).punchLostTail),
})

func (a *opApplier) punchLostTail(op PunchLostFileTail) error {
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

	for _, e := range op.Missing {
		_, rec, err := a.loadCheckedPiece(n.Ino, check, InodeExtentPair{n.Ino, e}, op.Peer)
		if err != nil || len(rec.Location.Peers) > 1 {
			return cmp.Or[error](err, fault.New("punch", fault.Conflict, "%v has other holders", e.Span.Extent))
		}
		if err := a.dropLostPiece(n, rec); err != nil {
			return err
		}
	}
	a.noteWrite(n, Time(a.proposal.Time), false)
	return a.markLoss(n, check)
}

// loadFileAndTailChecks returns the file that the op is about, and its checks.
func (a *opApplier) loadFileAndTailChecks(ino Ino) (*loadedInode, PowerCutTailChecks, error) {
	n, err := a.requireInode(ino)
	if err != nil {
		return nil, nil, err
	}
	a.resultInode = n
	checks, err := getTailChecks(a.tx, ino)
	return n, checks, err
}

// checkWriterGone returns fault.Conflict if c is nil, or a program may count on its pieces.
func (a *opApplier) checkWriterGone(n *loadedInode, c *PowerCutTailCheck) error {
	if c != nil && n.DelegatedTo == 0 {
		if ended, err := writerEnded(a.tx, *c); err != nil || ended {
			return err
		}
	}
	return fault.New("cut", fault.Conflict, "inode %d has no lost end, or is in use", n.Ino)
}

// markLoss shows to people and to the writer of c's pieces that n has lost some.
func (a *opApplier) markLoss(n *loadedInode, c *PowerCutTailCheck) error {
	a.setWriteTimes(n, n.Mtime, Time(a.proposal.Time))
	a.setDataTime(n, Time(a.proposal.Time))
	n.Writer = CutWriter(c.Writer)
	n.lastChangers.acquirer = 0
	n.Loss = FileStampAfterTailLoss{n.Writer, n.DataGen}
	return a.setLossStatus(&n.Inode, lossOpen)
}

// FileStampAfterTailLoss has the fields of a file just after a TruncateLostFileTail or a PunchLostFileTail.
type FileStampAfterTailLoss struct{ Writer, DataGen uint64 }

func (l FileStampAfterTailLoss) append(b []byte) []byte { return appendUints(b, l.Writer, l.DataGen) }

func readTailLossStamp(d *wire.Reader) FileStampAfterTailLoss {
	return FileStampAfterTailLoss{d.Uint(), d.Uint()}
}

// CutWriter returns the Writer that TruncateLostFileTail gives to a file of this session. Every mount takes it for
// another session, but the writer can recognize its loss.
func CutWriter(session uint64) uint64 { return math.MaxUint32<<32 | session }

// HasLostEnd reports whether the last change of the file's bytes was a TruncateLostFileTail or a PunchLostFileTail.
func (n *Inode) HasLostEnd() bool { return n.Writer == CutWriter(n.Writer) }

// WriterEnded reports whether the session that wrote the pieces of c has ended. Until then its programs may count on
// the bytes, and must get an error instead of a shorter file.
func (v *StateView) WriterEnded(c PowerCutTailCheck) (bool, error) {
	return writerEnded(v.r, c)
}

func writerEnded(r stateReader, c PowerCutTailCheck) (bool, error) {
	_, err := state.NewView(r).Session(c.Writer)
	if errors.Is(err, fault.NotExist) {
		return true, nil
	}
	return false, err
}
