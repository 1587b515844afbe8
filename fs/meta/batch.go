package meta

import (
	"slices"

	"dfs/blockstore/kv"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Batch contains ops that a mount has already carried out, on inodes delegated to it (see fs/delegate). Each op is
// applied separately, in order. A failed op does not affect the other ops; DecodeBatchFailures returns the failures. If
// the whole batch touched only inodes delegated to the session, no other kernel can have cached them (Change.Local). A
// batch may arrive after the delegations have ended. Then an op fails with fault.Conflict if another session has
// written to the same bytes meanwhile.
//
// The field For is the session that carried the ops out. That session numbers its ops without gaps, and Upto is the
// number of the last op in this batch. The state has a journal record for each such session, with the number of the
// last applied op, and skips ops up to that number. So no op is applied twice, even if a later daemon sends it again
// from the journal. A batch with Upto 0 removes the record.
//
// The fields Peer and In are set in the first batch of a session, and say where the session's journal is. Peer is the
// peer that has the journal. A journal is identified by the session that created it, and the field In holds that
// session. Usually that is the same session as in the field For. It is an earlier one if the daemon has got a new
// session since it started, or is replaying the journal of an earlier daemon.
type Batch struct {
	For  uint64
	Upto uint64
	Ops  []Op
	Peer cluster.PeerID
	In   uint64
}

func (Batch) kind() *opDescriptor { return batchOp }

// batchOp only encodes a Batch. FSStateMachine.Apply passes it to applyBatch, which applies each op by its own
// descriptor.
var batchOp = registerOp(opSpec[Batch]{
	number:   16,
	name:     "batch",
	OpTraits: upkeepTraits,
	sender:   admins,
	levelOf: func(o Batch) (lowest uint32) {
		for _, op := range o.Ops {
			lowest = max(lowest, levelOf(op))
		}
		return lowest
	},
	fields: func(f *wire.FieldCodec, o *Batch) {
		wire.Uints(f, &o.For, &o.Upto)
		wire.List(f, &o.Ops, BatchMax, func(op *Op) { wire.CheckedField(f, op, appendBatched, readBatched) })
		if !f.More(!o.Peer.IsZero()) {
			return
		}
		wire.Fixed(f, o.Peer[:])
		if f.More(o.In != 0) {
			wire.Uints(f, &o.In)
		}
	},
	apply: withoutResult(func(*opApplier, Batch) error {
		return fault.New("apply", fault.Invalid, "a batch is no single op")
	}),
})

func appendBatched(op Op, b []byte) []byte { return wire.AppendBytes(b, op.kind().append(nil, op)) }

func readBatched(d *wire.Reader) (Op, error) { return decodeBatched(d.Bytes(batchedOpMax)) }

// decodeBatched decodes one op of a Batch. A type that this version never batches counts as an op of a newer version.
func decodeBatched(b []byte) (Op, error) {
	op, err := decodeOp(b)
	if err == nil && op.kind().Route != Batched {
		err = state.NewerVersionError("op %d in a batch", op.kind().number)
	}
	return op, err
}

// batchedOpMax is the largest size of one op in a Batch.
const batchedOpMax = 512 << 10

// triedWritesMax is the most keys that a tried op may write. It is below the log's limit, because the log must not
// refuse an op that a mount has already answered. For a commit it includes the keys for a snapshot, which may be taken
// before the commit reaches the log. The writer divides a commit that is too big.
const triedWritesMax = state.OpWrites * 3 / 4

// TryOp applies op to layer, as FSStateMachine would for session, but without a log. opNumber must differ for each op
// whose writes are in layer. The result and the writes equal those of applying op later, as long as nobody else changes
// the inodes that it touches. Exceptions are the drive's counters and the log indexes (Inode.Changed and DataGen;
// Result.Index is 0). After an error layer is unchanged.
func TryOp(layer *WriteLayer, session, opNumber uint64, op Op) (Result, *Change, error) {
	a := opApplier{inodeFormat: &inodeFormatSelector{}}
	w := opWriteBuffer{base: layer}
	r, ch, err := a.tryOp(&w, session, opNumber, op)
	if err == nil {
		err = w.flush()
	}
	return r, ch, err
}

// tryOp is TryOp, but leaves the op's writes in w instead of flushing them. It drops the earlier contents of w.
func (a *opApplier) tryOp(w *opWriteBuffer, session, opNumber uint64, op Op) (Result, *Change, error) {
	w.reset()

	// The op has no log index yet, so it gets one that is later than every real index.
	a.begin(w, state.ProposalContext{Index: 1<<62 + opNumber, Session: session})
	a.history.infoLoaded = true // as if there were no snapshots: only the log saves history
	a.isTry = true

	r, ch, err := applyOne(a, op)
	switch _, commit := op.(Commit); {
	case err != nil:
		return Result{}, nil, err
	case commit && w.len()+a.potentialWrites > triedWritesMax:
		return Result{}, nil, fault.New("commit", fault.TooBig, "it replaces too many pieces")
	case w.len() > triedWritesMax:
		return Result{}, nil, fault.New("change", fault.TooBig, "one op changes %d records", w.len())
	}
	r.Index = 0
	return r, ch, nil
}

// SessionJournalLocation says where the journal of a session is. The session has sent batches, and more may follow,
// after a crash also from a daemon that replays the journal.
type SessionJournalLocation struct {
	Session uint64
	Peer    cluster.PeerID // the peer of the session
	In      uint64         // the session that created the journal: this one, or one that ended before it
	// Marked says that the session has sent a batch since level.Homes. From then on inodes record their last changers,
	// so Inode.ChangedByOthers knows all changes that matter to its ops.
	Marked bool
}

// Journals returns the journals of all sessions that may still send batches. The sweep must spare the extents that
// these sessions have stored, because a later batch may commit them.
func (v *StateView) Journals() (journals []SessionJournalLocation, err error) {
	err = v.r.Scan(keyPrefix('q'), nil, func(k, b []byte) bool {
		journals = append(journals, readJournal(uint64At(k, 2), b))
		return true
	})
	return journals, err
}

// uptoBytes is the length of Batch.Upto at the start of a journal record. These parts may follow, each only after the
// one before it:
//   - the peer of the journal
//   - In, if it is another session, or if the record is marked
//   - one byte, if the record is marked (SessionJournalLocation.Marked)
//   - the failed ops of the last batch
const uptoBytes = 8

// readJournal decodes the journal record of a session. b may be empty; then the peer is zero.
func readJournal(session uint64, b []byte) SessionJournalLocation {
	j := SessionJournalLocation{Session: session, In: session}
	if peerEnd := uptoBytes + len(j.Peer); len(b) >= peerEnd {
		j.Peer = cluster.PeerID(b[uptoBytes:peerEnd])
		if len(b) > peerEnd {
			j.In = uint64At(b, peerEnd)
			j.Marked = len(b) > peerEnd+8
		}
	}
	return j
}

// LastAppliedOp returns the number of the newest op of session's batches that is in the state r, or 0 if there is none.
func LastAppliedOp(r kv.Reader, session uint64) (uint64, error) {
	b, ok, err := r.Get(journalKey(session))
	if err != nil || !ok {
		return 0, err
	}
	return uint64At(b, 0), nil
}

// BatchFailure is a refused op of a Batch.
type BatchFailure struct {
	At  int // index in the batch
	Err error
}

// DecodeBatchFailures decodes the result of a Batch. It returns an error if the whole batch was refused, else the
// refused ops.
func DecodeBatchFailures(raw []byte) ([]BatchFailure, error) {
	b, err := state.DecodeResult(raw)
	if err != nil {
		return nil, err
	}
	d := wire.NewReader(b)
	var out []BatchFailure
	for range d.Count(BatchMax) {
		f := BatchFailure{At: int(d.Uint())}
		if _, f.Err = state.DecodeResult(d.Bytes(2048)); f.Err == nil {
			return nil, fault.New("batch result", fault.Invalid, "a failure without an error")
		}
		out = append(out, f)
	}
	return out, d.Done()
}

// applyBatch applies the ops of a Batch one by one. It returns the encoded failures, and the Change of the other ops.
// An error means that the whole batch was refused.
func applyBatch(tx state.Tx, c state.ProposalContext, b Batch) ([]byte, any, error) {
	key := journalKey(b.For)
	stored, _, err := tx.Get(key)
	if err != nil {
		return nil, nil, err
	}

	stored, earlierFailedOps := splitFailedOps(stored)
	failedOps, failures := b.repeatedFailures(earlierFailedOps)

	// The whole batch was already applied, under another session.
	if b.Upto > 0 && uint64At(stored, 0) >= b.Upto {
		// An empty batch with the same Upto says that the mount has dealt with the failed ops, so they are removed.
		if len(earlierFailedOps) > 0 && len(b.Ops) == 0 && uint64At(stored, 0) == b.Upto {
			err = tx.Set(key, slices.Clone(stored))
		}
		return encodeFailures(failures), nil, err
	}

	// The location of the journal stays as stored, unless the batch brings one.
	location := stored[min(uptoBytes, len(stored)):]
	if !b.Peer.IsZero() {
		location = b.Peer[:]
		if b.In != 0 && b.In != b.For {
			location = appendUint64(location[:len(location):len(location)], b.In)
		}
	}

	// The first ops may have come in an earlier batch with an unknown outcome, so appliedUpto can lie inside this one.
	appliedUpto := uint64At(stored, 0)
	opNumberBase := b.Upto - uint64(len(b.Ops))
	combined := Change{
		Index:   c.Index,
		Session: c.Session,
		Local:   true,
		Batched: true,
		Attrs:   make([]Ino, 0, 2*len(b.Ops)),
		Names:   make([]NameChange, 0, len(b.Ops)),
		Events:  make([]FileChangeEvent, 0, len(b.Ops)),
	}

	if tx, err = prefetchInodes(tx, b.namedInodes()); err != nil {
		return nil, nil, err
	}
	a := newOpApplier(tx, c)
	writes := &opWriteBuffer{base: tx}
	snapshots, err := readSnapshotInfo(tx) // no op of a batch changes it
	if err != nil {
		return nil, nil, err
	}

	tracksChangers, err := a.tracksLastChangers()
	if err != nil {
		return nil, nil, err
	}

	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return nil, nil, err
	}

	checker := conflictChecker{
		journal:        b.For,
		proposer:       c.Session,
		tracksChangers: tracksChangers,
		compareCtimes:  !readJournal(b.For, stored).Marked,

		ignoresEarlierWrites: formatLevel >= level.Cooperation,
	}

	// A session's own batch marks its record. The checker above has seen the record without the mark.
	if tracksChangers && b.For == c.Session {
		j := readJournal(b.For, append(appendUint64(nil, b.Upto), location...))
		location = append(appendUint64(j.Peer[:], j.In), 1)
	}

	// Each op writes into a buffer first, so that a refused op leaves no writes behind.
	for i, op := range b.Ops {
		opNumber := opNumberBase + uint64(i) + 1
		if b.Upto > 0 && opNumber <= appliedUpto {
			continue
		}

		// The keys of unsynced commits and of freed blocks contain the number of the op in its entry. Bit 31 separates
		// the ops of batches from the entry's own proposals; 12 bits are enough for BatchMax. This is part of the
		// format.
		opCtx := c
		opCtx.Op = batchOpMark | c.Op<<batchOpBits | uint32(i)
		writes.reset()

		var r Result
		var ch *Change
		op, err := checker.admitOp(writes, op)
		if err == nil {
			a.begin(writes, opCtx)
			a.inBatch = true
			a.history.snapshotInfo = snapshots
			a.history.infoLoaded = true
			r, ch, err = applyOne(a, op)
		}
		if err != nil { // also for an error of the store: then the replica stops, whatever the answer is
			failures = append(failures, BatchFailure{i, err})
			failedOps = append(failedOps, FailedOp{opNumber, true, fault.KindOf(err)})
			combined.ShowsEarlier = true
			continue
		}

		if err := writes.flush(); err != nil {
			return nil, nil, err
		}

		// The commit has succeeded, but into a file without a name. Its mount must learn that, to rescue the bytes.
		if c, isCommit := op.(Commit); isCommit && r.Inode.Ino == c.Ino && r.Inode.Nlink == 0 &&
			r.Inode.DelegatedTo == 0 {
			failedOps = append(failedOps, FailedOp{Op: opNumber})
		}
		combined.Local = combined.Local && ch.Local
		combined.merge(ch)
	}

	// The journal record keeps a repeated batch from being applied twice. Only a marked record can hold failed ops,
	// because they have a fixed offset.
	record := append(appendUint64(nil, b.Upto), location...)
	if len(failedOps) > 0 && len(record) == failedOpsOffset {
		if formatLevel, err := a.inodeFormat.levelIn(tx); err != nil {
			return nil, nil, err
		} else if formatLevel >= level.Programs {
			record = appendFailedOps(record, failedOps)
		}
	}

	// A batch with Upto 0 ends the journal.
	if b.Upto == 0 {
		err = tx.Delete(key)
	} else {
		err = tx.Set(key, record)
	}
	if err != nil {
		return nil, nil, err
	}

	return encodeFailures(failures), combined.orNil(), nil
}

// encodeFailures returns the result of a Batch, which DecodeBatchFailures reads.
func encodeFailures(failed []BatchFailure) []byte {
	out := wire.AppendUint(nil, uint64(len(failed)))
	for _, f := range failed {
		out = wire.AppendBytes(wire.AppendUint(out, uint64(f.At)), state.EncodeResult(nil, f.Err))
	}
	return out
}
