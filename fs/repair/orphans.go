package repair

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/caps"
)

const opInodesMax = 512 // inodes in one op

var (
	orphansMax = caps.New("orphans in a pass", 1<<14, 4) // rm -rf makes fewer between two passes
	// The leader remembers the creation of this number of inodes. The others wait for absent mounts.
	creationsMax = caps.New("remembered creations", 1<<19, 4)
)

// AbsentSession is a session whose mount has no lease. The mount has shown no change from the index Unseen on.
type AbsentSession struct{ Session, FirstUnseen uint64 }

// ReapOrphans deletes orphans (files without a name) that no mount has open, and trims truncated files. sessions are
// those of all peers that may have files open. A mount may have opened a file just before its last name was removed,
// and not have reported that yet. So one pass only notes an orphan. A later pass deletes it, once every session has
// sent a report that is newer than the state in which the orphan was noted, and no report lists the file as open.
//
// An absent session need not report for files that it has never seen (Repairer.Applied), nor for files that
// were already in the trash at its last report. The list of absent sessions must be newer than the previous pass.
func (rp *Repairer) ReapOrphans(
	ctx context.Context, reports []PeerSyncWatermarks, sessions []uint64, absent ...AbsentSession,
) error {
	absent = slices.DeleteFunc(slices.Clone(absent), func(a AbsentSession) bool {
		return !hasMount(reports, a.Session)
	})
	sessions = slices.DeleteFunc(slices.Clone(sessions), func(s uint64) bool { return !hasMount(reports, s) })
	seenIndex := indexSeenByAll(reports, sessions, absent)
	rp.creations.prune(seenIndex, len(absent) > 0)
	unreported, allReported := unreportedSessions(reports, sessions, absent, rp.orphansIndex)
	rp.trackAbsentMounts(unreported, reports)

	v, err := rp.opts.View()
	if err != nil {
		return err
	}
	defer func() { v.Close() }()

	mayBeOpen := func(ino meta.Ino) bool {
		return slices.ContainsFunc(unreported, func(a AbsentSession) bool {
			since, _ := v.NamelessSince(ino) // 0 after an error
			report, _ := reportOf(reports, a.Session)
			return !rp.creations.isUnknownTo(a, ino) && (since == 0 || report.Acked <= since)
		})
	}

	if allReported {
		isOpen := openOrphans(reports, sessions)
		deletable := slices.DeleteFunc(rp.orphans, func(ino meta.Ino) bool {
			rp.uncheckedOrphans.Add(ino) // it may be open, or its ReapOrphans may fail
			return isOpen[ino] || mayBeOpen(ino)
		})
		rp.orphans = nil
		var reaps []meta.Op
		for batch := range slices.Chunk(deletable, opInodesMax) {
			reaps = append(reaps, meta.ReapOrphans{Inos: batch})
		}
		if err := rp.proposeWithinBudget(ctx, reaps); err != nil {
			return err
		}
	}

	var listed []meta.Ino
	scanAll := true
	if len(rp.orphans) == 0 && rp.lastOrphan == 0 {
		listed, scanAll = rp.uncheckedOrphans.Take(cmp.Compare[meta.Ino])
		rp.creations.prune(seenIndex, len(absent) > 0) // of the files that were created during this pass
	}

	// The next orphans are noted in a view from after the deletions above.
	newer, err := rp.opts.View()
	if err != nil {
		rp.uncheckedOrphans.MarkAll()
		return err
	}
	v.Close()
	v = newer

	if len(rp.orphans) == 0 {
		rp.orphans, err = rp.nextOrphans(v, listed, scanAll, mayBeOpen)
		if err != nil {
			rp.uncheckedOrphans.MarkAll()
			return err
		}
		rp.orphansIndex = v.Index()
	}

	pending, err := v.TrimPending(0, opInodesMax)
	if err != nil {
		return err
	}
	var trims []meta.Op
	for _, ino := range pending {
		trims = append(trims, meta.TrimTruncated{Ino: ino})
	}
	return rp.proposeWithinBudget(ctx, trims)
}

// proposeForAWhile is proposeUntilDone for each op in turn, but begins no proposal after reapSlice. The next pass finds
// the rest. So a pass reaches reapTimeout only if the log stands still, and not because there is much to free.
func (rp *Repairer) proposeWithinBudget(ctx context.Context, ops []meta.Op) error {
	began := time.Now()
	for _, op := range ops {
		for range roundsMax {
			r, err := rp.opts.Propose(ctx, op)
			if err != nil || time.Since(began) >= reapBudget {
				return err
			}
			if !r.More {
				break
			}
		}
	}
	return nil
}

// leaseExpiredMount is an absent mount for which orphans may wait.
type absentMount struct {
	AbsentSession
	ackedIndex uint64
}

// noteSilentMounts notes the mounts for which orphans wait. These orphans may be many, and are not read again until the
// mounts change. Without such mounts each pass reads all orphans.
func (rp *Repairer) trackAbsentMounts(absent []AbsentSession, reports []PeerSyncWatermarks) {
	var mounts []absentMount
	for _, a := range absent {
		report, _ := reportOf(reports, a.Session)
		mounts = append(mounts, absentMount{a, report.Acked})
	}
	if len(mounts) == 0 || !slices.Equal(mounts, rp.absentMounts) {
		rp.uncheckedOrphans.MarkAll()
	}
	rp.absentMounts = mounts
}

// nextOrphans returns the next orphans to check, without those to skip. They are among the listed inodes, unless it
// must read all.
func (rp *Repairer) nextOrphans(
	v *meta.StateView, listed []meta.Ino, all bool, skip func(meta.Ino) bool,
) (list []meta.Ino, err error) {
	if all {
		list, err = rp.scanOrphans(v)
	} else {
		list, err = filterOrphans(v, listed)
	}
	if err != nil {
		return nil, err
	}
	// The mount that has just created a nameless file reports whether it has the file open only after the end of its
	// delegation. Earlier reports do not count.
	return slices.DeleteFunc(list, func(ino meta.Ino) bool {
		if skip(ino) {
			return true
		}
		st, err := v.Stat(ino)
		if err == nil && st.IsNewTmpfile() {
			rp.uncheckedOrphans.Add(ino)
			return true
		}
		return false
	}), nil
}

// followingOrphans continues after the last orphan and then starts again, so that open orphans do not block the others.
func (rp *Repairer) scanOrphans(v *meta.StateView) ([]meta.Ino, error) {
	list, err := v.Orphans(rp.lastOrphan, orphansMax.Max())
	rp.lastOrphan = 0
	if err == nil && orphansMax.Full(len(list)) {
		rp.lastOrphan = list[len(list)-1]
	}
	return list, err
}

// listedOrphans returns those of the inodes that are orphans.
func filterOrphans(v *meta.StateView, inos []meta.Ino) (list []meta.Ino, err error) {
	for _, ino := range inos {
		if isOrphan, err := v.IsOrphan(ino); err != nil {
			return nil, err
		} else if isOrphan {
			list = append(list, ino)
		}
	}
	return list, nil
}

// reportOf returns the report of a session, or the zero report.
func reportOf(reports []PeerSyncWatermarks, session uint64) (report PeerSyncWatermarks, ok bool) {
	if i := slices.IndexFunc(reports, func(r PeerSyncWatermarks) bool { return r.Session == session }); i >= 0 {
		return reports[i], true
	}
	return report, false
}

// hasMount reports whether a session may have a mount.
func hasMount(reports []PeerSyncWatermarks, session uint64) bool {
	report, _ := reportOf(reports, session)
	return !report.NoMount
}

// silentSessions returns the absent sessions that have not reported after index, and whether all other sessions have.
func unreportedSessions(
	reports []PeerSyncWatermarks, sessions []uint64, absent []AbsentSession, index uint64,
) (unreported []AbsentSession, othersReported bool) {
	othersReported = true
	for _, s := range sessions {
		if report, ok := reportOf(reports, s); ok && report.Acked >= index {
			continue
		}
		if i := slices.IndexFunc(absent, func(a AbsentSession) bool { return a.Session == s }); i >= 0 {
			unreported = append(unreported, absent[i])
		} else {
			othersReported = false
		}
	}
	return unreported, othersReported
}

// openOrphans returns the orphans that sessions have reported as open.
func openOrphans(reports []PeerSyncWatermarks, sessions []uint64) map[meta.Ino]bool {
	open := map[meta.Ino]bool{}
	for _, s := range sessions {
		report, _ := reportOf(reports, s)
		for _, ino := range report.OpenOrphans {
			open[ino] = true
		}
	}
	return open
}

// indexSeenByAll returns an index up to which every session may have seen all changes.
func indexSeenByAll(reports []PeerSyncWatermarks, sessions []uint64, absent []AbsentSession) uint64 {
	minIndex := uint64(math.MaxUint64)
	for _, s := range sessions {
		report, _ := reportOf(reports, s)
		if i := slices.IndexFunc(absent, func(a AbsentSession) bool { return a.Session == s }); i >= 0 {
			report.Acked = absent[i].FirstUnseen - 1
		}
		minIndex = min(minIndex, report.Acked)
	}
	return minIndex
}

// creationLog remembers when inodes were created, as long as some mount may not have seen them. The state does not
// record that.
type creationLog struct {
	mu     sync.Mutex
	recent []inodeCreation // in the order of the log

	byIno map[meta.Ino]inodeCreation // used only by ReapOrphans, and filled only while a session is absent
}

type inodeCreation struct {
	ino            meta.Ino
	index, session uint64
}

// Applied notes the inodes that a change has created. The leader calls it for each change. It does not block.
func (rp *Repairer) Applied(c *meta.Change) {
	if len(c.Delegated) == 0 || c.Session == 0 { // a mount has each of its new files delegated to it
		return
	}
	creations := &rp.creations
	creations.mu.Lock()
	defer creations.mu.Unlock()
	for _, ino := range c.Delegated {
		if creationsMax.Full(len(creations.recent)) {
			break
		}
		creations.recent = append(creations.recent, inodeCreation{ino, c.Index, c.Session})
	}
}

// prune forgets the creations up to the index seen. If lookups follow, it prepares the others for them.
func (l *creationLog) prune(seen uint64, lookups bool) {
	l.mu.Lock()
	l.recent = slices.DeleteFunc(l.recent, func(c inodeCreation) bool { return c.index <= seen })
	var taken []inodeCreation
	if lookups || len(l.recent) == 0 {
		taken = l.recent
		l.recent = nil
	}
	l.mu.Unlock()

	if !lookups || l.byIno == nil {
		l.byIno = map[meta.Ino]inodeCreation{}
	}
	for _, c := range taken[:min(len(taken), creationsMax.Max()-len(l.byIno))] {
		l.byIno[c.ino] = c
	}
}

// isUnknownTo reports whether another session has created ino too late for the absent mount to see it.
func (l *creationLog) isUnknownTo(a AbsentSession, ino meta.Ino) bool {
	c, known := l.byIno[ino]
	return known && c.index >= a.FirstUnseen && c.session != a.Session
}
