package sim

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore"
	"dfs/cluster/state/statetest"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/writeback"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var (
	bg       = context.Background()
	onlyPeer = []cluster.PeerID{statetest.Member(0).ID}
)

// mount is one mount with its daemon.
type mount struct {
	*sim
	number        int
	log           *metatest.Local // nil with Options.Raft
	daemon        *daemon         // nil without Options.Raft
	session       uint64
	file          *writeback.File
	view          meta.View // the state that this mount may show; older than the log
	flushes       []*runningFlush
	journal       []journalEntry // survives the daemon
	flushWasSplit bool           // a flush became a series of ops, and has not succeeded yet
	// hasAcquired says that the file is not new to this mount, so a chmod is an op; see vfs.FS.rightsNeedOp.
	hasAcquired bool
	// appendedInPlace says that uncommitted bytes may have been appended under a delegation.
	appendedInPlace bool
	*mountCoherence
	writeTracking
	kernel    pageCache // see Options.Mapped
	delayedOp func()    // an op whose answer was lost; it is applied before the next op of this mount, or never
}

// journalEntry is a record in the journal.
type journalEntry struct {
	kind   byte
	body   []byte
	number uint64
}

// runningFlush is a flush in progress, with the action that the simulator carries out for it.
type runningFlush struct {
	flush  *writeback.Flush
	state  int  // number of the model's state that the flush contains
	sync   bool // see writeback.FlushOptions.Sync
	action writeback.FlushAction
	result writeback.ActionResult // of the action; nil until that is carried out
	tries  int                    // counts its ReadFileState actions
	ctime  meta.Time              // of the file at its last ReadFileState
	begun  bool
	ended  bool
	err    error

	proposal *proposal // with Options.Raft: the op for which it waits
}

// isWaiting reports whether the flush waits for another one.
func (f *runningFlush) isWaiting() bool {
	switch f.action.(type) {
	case writeback.AwaitFlush, writeback.AwaitFlushWithTimeout:
		return true
	}
	return false
}

// restart starts a daemon that has only the journal.
func (m *mount) restart() {
	m.file = &writeback.File{Ino: m.ino}
	m.flushes = nil
	m.refreshView()
}

// refreshView updates this mount to the newest state.
func (m *mount) refreshView() {
	if m.view != nil {
		m.view.Close()
	}
	m.view, _ = m.log.At(0)
	m.releaseOverlays()
}

// releaseOverlays drops the overlays that the view does not need.
func (m *mount) releaseOverlays() {
	for {
		oldest, _ := m.file.Unreleased()
		if m.mountCoherence != nil && !m.released.Has(oldest) && m.opts.Break != ReleaseEarly {
			return
		}
		if oldest == 0 || (m.mountCoherence == nil && oldest > m.view.Index() && m.opts.Break != ReleaseEarly) {
			return
		}
		m.file.Released(oldest)
	}
}

// flush starts a flush of all changes. It returns nil if there are none.
func (m *mount) flush(opts writeback.FlushOptions) *runningFlush {
	fl := m.file.TakeFlush(opts)
	m.file.ExpediteLastFlush()
	if fl == nil {
		return nil
	}
	flush := m.trackFlush(fl)
	flush.sync = opts.Sync
	return flush
}

// trackFlush adds fl to the flushes that the simulator steps.
func (m *mount) trackFlush(fl *writeback.Flush) *runningFlush {
	flush := &runningFlush{flush: fl, state: m.model.newestNumber()}
	m.flushes = append(m.flushes, flush)
	return flush
}

// stepFlush either carries out the action of a flush, or passes its result to File.Step. These are separate steps, so
// that other events can come between them.
func (m *mount) stepFlush(flush *runningFlush) {
	if flush.begun && flush.result == nil && !flush.isWaiting() {
		flush.result = m.performAction(flush)
		return
	}

	flush.begun = true
	if _, ok := flush.result.(writeback.FenceResult); ok {
		m.recordFence()
	}
	flush.action = m.file.Step(m.eventContext(m), flush.flush, flush.result)
	flush.result = nil
	m.writeJournal()
	m.tracef("mount %d: %T", m.number, flush.action)
	if a, ok := flush.action.(writeback.ProposeCommit); ok && m.opts.Rivals {
		m.excuseIfStarved(flush, a.Op)
	}

	end, ok := flush.action.(writeback.EndFlush)
	if !ok {
		return
	}

	flush.ended = true
	flush.err = end.Err
	if end.Err != nil {
		m.markWritesLate()
	} else {
		m.markFlushed()
	}

	m.flushes = slices.DeleteFunc(m.flushes, func(o *runningFlush) bool { return o == flush })
	m.disk.discard(end.Discard)
	if !m.opts.Blackouts && !m.opts.Streams {
		m.disk.sync() // as peers do by themselves
	}
	if m.opts.Break == ReleaseEarly {
		m.releaseOverlays()
	}
}

// performAction carries out the action of a flush. It returns nil if the flush must wait.
func (m *mount) performAction(flush *runningFlush) writeback.ActionResult {
	switch a := flush.action.(type) {
	case writeback.QueryCommitOutcome:
		happened, index, err := a.Commit.Outcome(bg)
		if errors.Is(err, fault.Timeout) && !m.chance(50) {
			return nil
		}
		return writeback.CommitOutcomeResult{Happened: happened, Index: index, Err: err}
	case writeback.ReadFileState:
		v := m.newestView()
		defer v.Close()
		state := writeback.FileStateResult{Index: v.Index()}
		flush.tries++
		state.Inode, _ = v.Stat(m.ino)
		flush.ctime = state.Inode.Ctime
		m.addWriters(a, v, &state)
		for _, off := range a.PartialBlocks(state.Inode.Size) {
			list, _ := v.Extents(m.ino, off, blockstore.Size)
			state.Blocks = append(state.Blocks, blockAt(list, off))
		}
		return state
	case writeback.MergePages:
		m.stepMerge()
		if !m.file.NeedsMerge(writeback.AnyIndex) {
			flush.begun = false // the answer is nil
		}
	case writeback.FenceHandles:
		return writeback.FenceResult{}
	case writeback.DivertToConflictCopy:
		return m.divert(a)
	case writeback.FetchBlocks:
		var missed []int64
		for _, b := range a.Blocks {
			if m.faultOccurs(8) {
				missed = append(missed, b.Off)
				continue
			}
			data := m.disk.bytesOf(b.Extent)
			if data == nil {
				m.fail("a block to be completed is lost")
				return writeback.ActionStopped{Err: fault.Damaged}
			}
			copy(b.Block[:b.ValidBytes], data)
		}
		return writeback.FetchResult{Missed: missed}
	case writeback.PlacePayloads:
		return m.place(a)
	case writeback.SyncExtents:
		var outcome writeback.SyncOutcome
		if a.RestartMark <= m.disk.restarts {
			outcome.Restarted = onlyPeer
		}
		if m.opts.Break != SkipSync {
			m.disk.sync()
		}
		return writeback.SyncResult{Outcome: outcome}
	case writeback.ProposeCommit:
		if m.opts.Break == RaceAlways {
			a.Op.Races = flush.ctime
		}
		if m.daemon != nil {
			return m.daemon.commit(flush, a)
		}
		if m.opts.OldMounts && !flush.sync {
			m.leaveUnsynced(&a.Op)
		}
		return m.propose(a)
	}
	return nil
}

// blockAt returns the block of list at off, or the zero extent for a hole.
func blockAt(list extent.Map, off int64) extent.Extent {
	for _, e := range list {
		if block, ok := e.Clip(off, off+1); ok {
			return block
		}
	}
	return extent.Extent{}
}

// place carries out PlacePayloads. It puts the bytes into the inode, into the commit or into the extent store.
func (m *mount) place(action writeback.PlacePayloads) writeback.ActionResult {
	p := writeback.PayloadPlacementResult{RestartMark: m.disk.restarts + 1}
	if m.opts.TinyFile && action.Size <= extent.InlineMax {
		e := extent.NewInline(m.rng.Uint32(), string(action.Payloads[0].Bytes()[:action.Size]))
		p.Payloads = [][]extent.Extent{{e}}
		p.Notes = make([]blockstore.ExtentOwner, 1)
		m.report.Inline++
		return p
	}

	if m.opts.LoggedExtents && (action.MayLog || action.MayLogIfCheap) && !m.chance(4) {
		var e extent.Extent
		p.Logged, e = m.disk.seal(action.Payloads[0].Bytes())
		p.Payloads = [][]extent.Extent{{e}}
		p.Notes = make([]blockstore.ExtentOwner, 1)
		return p
	}

	for _, payload := range action.Payloads {
		p.Notes = append(p.Notes, blockstore.ExtentOwner{Off: payload.Off()})
		if m.faultOccurs(8) {
			p.Err = fault.NoSpace
			p.Payloads = append(p.Payloads, nil)
			continue
		}
		session := action.Session
		if m.opts.Break == KeepSessionExtents {
			session = m.session
		}
		synced := action.WithSync && m.opts.Break != SkipSync
		p.Payloads = append(p.Payloads, m.disk.put(payload.Bytes(), session, synced))
	}
	return p
}

// propose carries out ProposeCommit on the simulated log. With faults, the op may be refused or its answer lost.
func (m *mount) propose(a writeback.ProposeCommit) writeback.ActionResult {
	if m.delayedOp != nil && m.chance(2) {
		m.delayedOp()
	}
	m.delayedOp = nil
	if a.Session != m.session && m.opts.Break != KeepSessionExtents {
		return writeback.ProposeResult{Err: fault.Conflict}
	}

	switch {
	case len(a.Op.Extents) > 1 && !a.Op.Append && !m.opts.Crashes &&
		m.faultOccurs(4): // after a crash, a series of ops may be incomplete
		m.flushWasSplit = true
		return writeback.ProposeResult{Err: fault.TooBig}
	case m.faultOccurs(12):
		return writeback.ProposeResult{Err: fault.Conflict}
	case m.faultOccurs(12):
		return m.proposeAndLoseAnswer(a.Op)
	}

	res, err := m.apply(a.Op)
	return writeback.ProposeResult{Result: res, Err: err}
}

// apply applies op to the log, and returns when this mount's replica has it.
func (m *mount) apply(op meta.Commit) (meta.Result, error) {
	res, err := m.log.Apply(bg, op)
	m.catchUp(res.Index)
	if err == nil {
		m.recordApplied(op)
		m.tracef("mount %d: commit %d at %d", m.number, len(op.Extents), res.Index)
	}
	return res, err
}

// recordApplied tells the report, the extent store and the model that the log has applied op.
func (s *sim) recordApplied(op meta.Commit) {
	s.report.Commits++
	if op.Logged != nil {
		s.report.Logged++
		s.disk.store(op.Logged)
	}
	s.disk.markExtents(op, func(stored *storedExtent) { stored.referenced = true })
	if s.opts.Rivals {
		s.checkRivals(op)
	}
	if s.opts.Streams {
		s.checkStreamCommit(op)
	}
}

// proposeAndLoseAnswer returns an unknown outcome for op. The op is applied now, before this mount's next op, or never.
func (m *mount) proposeAndLoseAnswer(op meta.Commit) writeback.ActionResult {
	m.disk.markExtents(op, func(stored *storedExtent) { stored.outcomeUnknown = true })

	m.kernel.mayDivert = m.opts.Mapped
	happened := false
	index := uint64(0)
	applyOp := func() {
		res, err := m.apply(op)
		happened, index = err == nil, res.Index
	}
	if m.chance(2) {
		applyOp()
	} else if !op.Appends() {
		m.delayedOp = applyOp
	}

	lostErr := fault.New("propose", fault.Timeout, "the answer is lost")
	if op.Appends() && m.opts.Break == AppendTwice {
		return writeback.ProposeResult{Err: lostErr}
	}
	outcome := func(context.Context) (bool, uint64, error) {
		if m.delayedOp != nil && m.chance(2) {
			m.delayedOp()
		}
		m.delayedOp = nil // it never happens after its outcome is known
		return happened, index, nil
	}
	return writeback.ProposeResult{Err: &meta.UnknownOutcome{Err: lostErr, Outcome: outcome}}
}

// writeJournal writes the file's new records to the journal.
func (m *mount) writeJournal() {
	for _, r := range m.file.TakeJournal() {
		if r.Kind != writeback.KindChanges && m.opts.Break == ForgetRevoke {
			continue
		}
		m.journal = append(m.journal, journalEntry{r.Kind, slices.Concat(r.Parts...), r.Number})
	}
}

// kill ends the daemon. The next one has another session, and replays the journal.
func (m *mount) kill() {
	m.tracef("mount %d: killed", m.number)
	m.report.Crashes++
	if m.delayedOp != nil && m.chance(2) {
		m.delayedOp()
	}

	m.renewSession()
	m.restart()
	journal := m.journal
	m.journal = nil

	v, _ := m.log.At(0)
	st, err := v.Stat(m.ino)
	v.Close()
	if err != nil {
		m.fail("stat: %v", err)
	}

	revoked := uint64(0)
	for _, e := range journal {
		if e.kind == writeback.KindRevoke ||
			(m.opts.Break != ForgetRevoke && writeback.IsRecordCompleted(st, e.number)) {
			revoked = max(revoked, e.number)
		}
	}

	for _, e := range journal {
		if e.kind != writeback.KindChanges || e.number <= revoked {
			continue
		}
		r, err := writeback.ReadChanges(e.body)
		if err != nil {
			m.fail("a journal record cannot be read: %v", err)
			return
		}
		m.file.Replay(m.eventContext(m), r.ForInode(st))
		m.writeJournal()
		m.finishFlushes()
	}
	m.finishFlushes()
}

// renewSession gives the mount a new session, and deletes the uncommitted extents of the old one.
func (m *mount) renewSession() {
	m.delayedOp = nil
	m.disk.sweep(m.session)
	if m.opts.Acquires { // the log refuses other sessions' changes of an acquired file
		m.endLoggedDelegation()
	}
	m.session += 2
	m.file.MarkLate()
	next, err := m.log.Join(m.session, m.number)
	if err != nil {
		m.fail("join: %v", err)
		return
	}
	m.log = next
}

// finishFlushes commits all remaining changes of this mount, without faults.
func (m *mount) finishFlushes() {
	wereEnded := m.faultsEnded
	m.faultsEnded = true
	m.file.ExpediteLastFlush()
	for tries := 0; m.fault == "" && (m.file.Unflushed() || len(m.flushes) > 0); tries++ {
		if len(m.flushes) == 0 {
			m.flush(writeback.FlushOptions{})
		} else {
			m.stepFlush(m.flushes[m.rng.IntN(len(m.flushes))])
		}
		if tries > 10000 {
			m.fail("a flush without faults does not end")
		}
	}
	m.faultsEnded = wereEnded
	m.refreshView()
}

// read returns the file as programs on this mount see it. ok is false if that is not known yet.
func (m *mount) read() (c fileContent, ok bool) { return m.readRegion(m.region) }

// readRegion is read for any region of the file.
func (m *mount) readRegion(region writeback.Range) (c fileContent, ok bool) {
	st, err := m.view.Stat(m.ino)
	if err != nil || !m.file.Unambiguous(st.Changed) {
		return c, false
	}
	overlay, ok := m.file.Overlay(m.view.Index(), st, region.Off, region.End-region.Off)
	if !ok {
		return c, false
	}

	data := m.committedBytes(region, m.view, st.Size)
	for _, p := range overlay.Committed {
		m.copyRange(region, data, p)
	}

	overlay.CopyUncommitted(region.Off, data)
	m.file.Stat(m.view.Index(), &st)
	m.report.Reads++
	return fileContent{max(0, st.Size-region.Off), string(data), st.Mode}, true
}

// committedBytes returns a region as it is in v, where the file has the given size.
func (m *mount) committedBytes(region writeback.Range, v meta.View, size int64) []byte {
	data := make([]byte, region.End-region.Off)
	list, _ := v.Extents(m.ino, region.Off, int64(len(data)))
	for _, e := range list {
		m.copyRange(region, data, writeback.ExtentRange{
			Range:  writeback.Range{Off: e.Off, End: min(e.ValidEnd(), size)},
			Extent: e,
		})
	}
	return data
}

// copyRange copies the bytes of p into data, which holds the region.
func (m *mount) copyRange(region writeback.Range, data []byte, p writeback.ExtentRange) {
	from, to := max(p.Off, region.Off), min(p.End, region.End)
	if from >= to {
		return
	}
	bytes := m.disk.bytesOf(p.Extent)
	if bytes == nil {
		m.fail("an extent of the file is lost")
		return
	}
	copy(data[from-region.Off:to-region.Off], bytes[from-p.Extent.Off:])
}
