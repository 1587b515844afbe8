package salvage

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"

	"dfs/blockstore/kv"
	"dfs/cluster/state"
	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/writeback"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// applyJournals returns the drive in m, with the changes that only the peers' journals have. It replays them as their
// next daemons would. They stay in memory, which the size of a journal limits.
func (r *salvageRun) applyJournals(ctx context.Context, metadata *tempMetadataStore) (*recoveredMetadata, error) {
	reader, index := metadata.machine.At(0)
	layer := meta.NewWriteLayer(reader, meta.WriteSet{})
	drive := &recoveredMetadata{
		journaledWrites: map[meta.Ino][]writeback.Changes{},
		doubtReasons:    map[meta.Ino]string{},
		unreadSessions:  map[uint64]bool{},
		gaps:            metadata.gaps,
		mayBeOutdated:   metadata.mayBeOutdated,
		laterExtents:    map[meta.Ino]extentWithWriteTime{},
	}
	if !r.report.Checkpoint.IsZero() {
		drive.checkpointTime = r.report.Checkpoint.UnixNano()
		drive.unknownFiles = map[meta.Ino]bool{}
	}

	journals, err := meta.NewView(layer, index).Journals() // the replay deletes these records
	if err != nil {
		layer.Close()
		return nil, err
	}

	journalWasRead := map[cluster.PeerID]bool{}
	for _, s := range metadata.sources {
		if s.checkpoint != nil {
			continue
		}
		leftovers, damaged, err := journal.Inspect(s.join("journal"), s.cipher())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.report.addNote("%s is not used: %v", s.join("journal"), err)
		}

		awaitsRescue := journal.AwaitsRescue(s.join("journal"))
		journalWasRead[s.peer] = journalWasRead[s.peer] || (err == nil && !damaged && !awaitsRescue)
		replay := &journalReplay{drive: drive, layer: layer, index: &index}
		if err := replay.run(ctx, leftovers); err != nil {
			layer.Close()
			return nil, fault.Wrap("replay of "+s.join("journal"), err)
		}

		if damaged {
			r.report.addDoubt("%s is damaged: the last changes through that peer's mount may be missing",
				s.join("journal"))
		}
		if awaitsRescue {
			r.report.addDoubt(
				"%s has files that were closed just before a power cut; here they may be empty or missing",
				s.join("journal"))
		}
		if replay.refusedCount > 0 {
			r.report.addDoubt("%d changes in %s do not fit the metadata, and are left out", replay.refusedCount,
				s.join("journal"))
		}
	}

	drive.view = meta.NewView(layer, index)
	for _, j := range journals {
		drive.unreadSessions[j.Session] = !journalWasRead[j.Peer]
	}
	return drive, nil
}

// journalReplay stands in for the log and for the file system while a delegate.Manager replays one peer's journals.
type journalReplay struct {
	delegate.Metadata // nil: Manager.Redo needs only the methods below

	drive        *recoveredMetadata
	layer        *meta.WriteLayer
	index        *uint64 // of the last op in layer
	leftover     journal.Leftover
	refusedCount int
}

var _ delegate.FileReplayer = (*journalReplay)(nil)

func (r *journalReplay) run(ctx context.Context, leftovers []journal.Leftover) error {
	skip, err := vfs.RevokedRecords(leftovers, meta.NewView(r.Newest()))
	if err != nil {
		return err
	}
	m := delegate.New(r, nil, delegate.Options{Session: rand.Uint64() | 1})
	for _, r.leftover = range leftovers {
		if err := m.Redo(ctx, []journal.Leftover{r.leftover}, r, skip); err != nil {
			return err
		}
	}
	return nil
}

// noCloseReader is a reader that its user cannot close.
type noCloseReader struct{ kv.Reader }

func (noCloseReader) Close() {}

func (r *journalReplay) Newest() (kv.Reader, uint64) { return noCloseReader{r.layer}, *r.index }

// ApplyBatch applies b in the session that has made it, which may still have its delegations.
func (r *journalReplay) ApplyBatch(_ context.Context, b meta.Batch) ([]meta.BatchFailure, error) {
	*r.index++
	b.Ops = withoutFailedCalls(b.Ops)
	result, _, err := meta.FSStateMachine{}.Apply(r.layer, state.ProposalContext{Index: *r.index, Session: b.For},
		meta.Encode(b)[1:])
	failures, err := meta.DecodeBatchFailures(state.EncodeResult(result, err))
	r.refusedCount += len(failures)
	return failures, err
}

// withoutFailedCalls blanks the removals, renames and truncations whose callers have waited in vain. A later op on one
// of their inodes shows that the log has answered, and that only this state lacks the answer.
func withoutFailedCalls(ops []meta.Op) []meta.Op {
	ops = slices.Clone(ops)
	usedLater := map[meta.Ino]bool{}
	for i, op := range slices.Backward(ops) {
		t := meta.AsConditional(op)
		answered := slices.ContainsFunc(t.Inodes(), func(ino meta.Ino) bool { return usedLater[ino] })
		if t.IsAwaited() && !answered && len(meta.Targets(t.Op)) > 0 {
			ops[i] = meta.SetAccessTimes{}
		}
		for _, ino := range t.Inodes() {
			usedLater[ino] = true
		}
	}
	return ops
}

func (r *journalReplay) FileOf(rec journal.Record) (meta.Ino, bool) {
	return (*vfs.FS).FileOf(nil, rec)
}

// Redo commits the size and the attributes of a closed file, and keeps its bytes for the copy.
func (r *journalReplay) Redo(_ context.Context, sessions []uint64, body []byte, changed bool) error {
	rec, err := writeback.ReadChanges(body)
	if err != nil {
		r.refusedCount++
		return fault.WrapKind("journal", fault.Corrupt, err)
	}

	st, err := meta.NewView(r.Newest()).Stat(rec.Ino)
	if errors.Is(err, fault.NotExist) {
		return fault.WrapKind("journal", fault.Stale, err)
	} else if err != nil {
		return err
	}
	if st.Writer != 0 && st.Writer != rec.Writer && !slices.Contains(sessions, st.Writer) {
		return fault.New("journal", fault.Conflict, "inode %d was written by another mount since", rec.Ino)
	}

	// A journal with gaps may have lost the record that revokes this one. Then the state has newer bytes.
	if r.leftover.Gaps && st.Writer != 0 && st.Ctime > rec.Commit(st).Time {
		r.drive.doubtReasons[st.Ino] = "a journal has other bytes for it, and it is unknown which are newer"
		return nil
	}
	if changed {
		rec = rec.AfterOthers(st, sessions)
	}

	*r.index++
	if _, _, err := meta.TryOp(r.layer, r.leftover.Session, *r.index, rec.Commit(st)); err != nil {
		r.drive.doubtReasons[st.Ino] = "its last bytes are in a journal, and do not fit the metadata"
		return nil
	}
	r.drive.journaledWrites[st.Ino] = append(r.drive.journaledWrites[st.Ino], rec)
	return nil
}
