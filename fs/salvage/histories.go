package salvage

import (
	"context"
	"errors"
	"slices"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
	"dfs/cluster/state"
)

// peerHistoryCandidate is a source while it is compared with the others.
type peerHistoryCandidate struct {
	*sourceDir
	log          *wal.ReadOnlyLog
	stateLoaded  bool
	state        *tempMetadataStore // its committed entries, without those of other sources; nil: it has no whole state
	divergesFrom []*peerHistoryCandidate
}

// groupByHistory divides the sources of one epoch into groups that may fill each other's gaps. A source from before the
// histories parted is in several groups.
func (r *salvageRun) groupByHistory(ctx context.Context, sources []*sourceDir) (groups [][]*sourceDir, err error) {
	if len(sources) == 1 {
		return [][]*sourceDir{sources}, nil
	}

	var candidates []*peerHistoryCandidate
	for _, s := range sources {
		b := &peerHistoryCandidate{sourceDir: s}
		b.log, _ = wal.OpenReadOnly(disk.ReadOnlyDir(s.join("log")), s.cipher()) // openLogs tells of damage
		defer func() {
			b.log.Close()
			b.state.close()
		}()

		for _, a := range candidates {
			if differs, err := r.historiesDiffer(ctx, a, b); err != nil {
				return nil, err
			} else if differs {
				a.divergesFrom = append(a.divergesFrom, b)
				b.divergesFrom = append(b.divergesFrom, a)
			}
		}
		candidates = append(candidates, b)
	}

	for _, first := range candidates {
		if slices.Contains(slices.Concat(groups...), first.sourceDir) {
			continue
		}
		group := []*sourceDir{first.sourceDir}
		excluded := slices.Clone(first.divergesFrom)
		for _, s := range candidates {
			if s != first && !slices.Contains(excluded, s) {
				group = append(group, s.sourceDir)
				excluded = append(excluded, s.divergesFrom...)
			}
		}
		groups = append(groups, group)
	}
	return groups, nil
}

// historiesDiffer reports whether two sources provably have different histories. It loads their states only if their
// logs do not tell.
func (r *salvageRun) historiesDiffer(ctx context.Context, a, b *peerHistoryCandidate) (bool, error) {
	if found := raft.CompareLogs(a.log, b.log); found != raft.Unproven {
		return found == raft.TwoHistories, ctx.Err()
	}

	for _, s := range []*peerHistoryCandidate{a, b} {
		if err := r.loadCandidateState(ctx, s); err != nil || s.state == nil {
			return false, err
		}
	}
	if a.state.machine.Applied() > b.state.machine.Applied() {
		a, b = b, a
	}

	shorter, _ := a.state.machine.At(0)
	defer shorter.Close()
	longer, _ := b.state.machine.At(0)
	defer longer.Close()
	if tip, err := state.NewView(shorter).Tip(); err == nil && tip.First != 0 {
		if has, err := state.NewView(longer).Contains(tip); err == nil {
			return !has, nil
		}
	}

	r.report.addNote(
		"%s and %s cannot be compared, and are taken for one history; if a peer was restored from a backup, "+
			"run again with --metadata-from for each", a.path, b.path)
	return false, nil
}

// loadCandidateState sets s.state, once. metadataOf tells of damage.
func (r *salvageRun) loadCandidateState(ctx context.Context, s *peerHistoryCandidate) error {
	if s.stateLoaded {
		return nil
	}
	s.stateLoaded = true
	ownLog := raft.NewMergedLog([]*wal.ReadOnlyLog{s.log})
	for _, b := range r.replayBases([]*sourceDir{s.sourceDir}) {
		m, err := r.loadAndReplay(ctx, b, ownLog.Last(), ownLog.ReplayCommitted)
		if m != nil && m.gaps == nil && err == nil {
			s.state = m
			return nil
		}
		m.close()
		if ctx.Err() != nil || isFull(err) {
			return errors.Join(err, ctx.Err())
		}
	}
	return nil
}

// firstHistoryState returns the newest state of the first history in sources that has any, or nil. It reports the
// others.
func (r *salvageRun) firstHistoryState(ctx context.Context, sources []*sourceDir) (*tempMetadataStore, error) {
	groups, err := r.groupByHistory(ctx, sources)
	if err != nil {
		return nil, err
	}
	for _, group := range groups {
		m, err := r.metadataOf(ctx, group)
		if err != nil {
			return nil, err
		}
		if m == nil {
			continue
		}

		m.sources = group
		m.foreignSources = without(sources, group)
		for _, s := range m.foreignSources {
			r.report.OtherHistories = append(r.report.OtherHistories, s.path)
			r.report.addDoubt("%s has another history of the drive, as after a restore from a backup. Its files are "+
				"not copied; for them, run again with --metadata-from %[1]s", s.path)
		}

		if m.mayBeOutdated && r.opts.MetadataFrom != "" { // the other directories were not compared yet
			others := slices.DeleteFunc(slices.Clone(r.peers), isOfPeer(group[0].peer))
			all, err := r.groupByHistory(ctx, slices.Concat(group, others))
			if err != nil {
				m.close()
				return nil, err
			}
			m.foreignSources = without(others, all[0])
		}
		return m, nil
	}
	return nil, nil
}

func without(all, some []*sourceDir) []*sourceDir {
	return slices.DeleteFunc(slices.Clone(all), func(s *sourceDir) bool { return slices.Contains(some, s) })
}

// isForeignStore reports whether a folder with segments belongs to a peer of another history. The inode numbers in its
// records mean other files.
func (t *tempMetadataStore) isForeignStore(dir string) bool {
	id, _ := segment.ReadIdentity(disk.ReadOnlyDir(dir)) // without it, the store has no owner
	return slices.ContainsFunc(t.foreignSources, func(s *sourceDir) bool { return s.peer.String() == id.Owner }) &&
		!slices.ContainsFunc(t.sources, func(s *sourceDir) bool { return dir == s.path || dir == s.join("blocks") })
}
