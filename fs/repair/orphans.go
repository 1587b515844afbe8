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

const opInodesMax = 512 // maximum inodes per op

var (
	orphansMax = caps.New("orphans in a pass", 1<<14, 4) // more than rm -rf creates between two passes
	// creationsMax bounds the creationLog. An orphan that is not in it must wait for all absent mounts.
	creationsMax = caps.New("remembered creations", 1<<19, 4)
)

// AbsentSession is a session whose mount has lost its lease. The mount has not seen the change at log index
// FirstUnseen, or any later one.
type AbsentSession struct{ Session, FirstUnseen uint64 }

// ReapOrphans deletes orphans (unlinked inodes) that no mount has open, and trims truncated files. sessions lists all
// sessions that may have files open.
//
// A mount may have opened a file just before it was unlinked, and not have reported that yet. Deletion therefore takes
// two passes. The first lists the orphan at some log index. A later one deletes it once every session has reported at
// or after that index, and no report lists the file as open.
//
// An absent session does not block files that it has never seen (see Repairer.Applied), or that were already in the
// trash at its last report. absent must have been collected after the previous pass.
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
			rp.uncheckedOrphans.Add(ino) // revisit it, in case it is open or the op fails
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
		rp.creations.prune(seenIndex, len(absent) > 0) // adds the files created during this pass
	}

	// List the next candidates in a view that includes the deletions above.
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

// proposeWithinBudget repeats each op until it is done, one op after another, and stops after reapBudget. The next pass
// picks up the rest. A pass therefore hits reapTimeout only if the log is stalled, not because there is much to free.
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

// absentMount is a mount without a lease, which may block the deletion of orphans.
type absentMount struct {
	AbsentSession
	ackedIndex uint64
}

// trackAbsentMounts records the mounts that block orphans. Blocked orphans can be numerous, so they are rescanned only
// when this set changes. If it is empty, every pass scans all orphans.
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

// nextOrphans returns the next candidates for deletion, except those that skip matches. It scans all orphans if all is
// set, and otherwise checks only the listed inodes.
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
	// Defer new O_TMPFILE files: their mount reports them as open only after their delegation ends.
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

// scanOrphans returns the next page of orphans. It resumes after the previous page and wraps around, so that open
// orphans cannot starve the others.
func (rp *Repairer) scanOrphans(v *meta.StateView) ([]meta.Ino, error) {
	list, err := v.Orphans(rp.lastOrphan, orphansMax.Max())
	rp.lastOrphan = 0
	if err == nil && orphansMax.Full(len(list)) {
		rp.lastOrphan = list[len(list)-1]
	}
	return list, err
}

// filterOrphans returns the inodes in inos that are orphans.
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

// unreportedSessions returns the absent sessions that have not reported up to index, and whether all other sessions
// have.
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

// indexSeenByAll returns the highest log index that every session may have seen.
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

// creationLog remembers the log index at which each inode was created, for as long as some mount may not have seen it.
// The replicated state does not store this.
type creationLog struct {
	mu     sync.Mutex
	recent []inodeCreation // in log order

	byIno map[meta.Ino]inodeCreation // used only by ReapOrphans, and filled only while a session is absent
}

type inodeCreation struct {
	ino            meta.Ino
	index, session uint64
}

// Applied records the inodes that a change created. The leader calls it for every change. It does not block.
func (rp *Repairer) Applied(c *meta.Change) {
	if len(c.Delegated) == 0 || c.Session == 0 { // new files are always delegated to their creator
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

// prune drops the creations up to log index seen. If lookups is set, it indexes the rest for isUnknownTo.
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

// isUnknownTo reports whether another session created ino after the absent mount stopped seeing changes.
func (l *creationLog) isUnknownTo(a AbsentSession, ino meta.Ino) bool {
	c, known := l.byIno[ino]
	return known && c.index >= a.FirstUnseen && c.session != a.Session
}
