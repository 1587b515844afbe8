package salvage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/writebuffer"
	"dfs/cluster/checkpoint"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// tempMetadataStore is a state in the scratch directory.
type tempMetadataStore struct {
	machine        *state.Machine
	store          kv.Store
	gaps           *kvStoreWithLostKeys // nil: it is whole
	baseName       string               // its base
	dir            string
	closedCleanly  bool         // its peer has closed it cleanly, and the logs add nothing
	mayBeOutdated  bool         // a log is missing or damaged, or goes further
	sources        []*sourceDir // those of its epoch and history
	foreignSources []*sourceDir // those that are known to have another history
}

func (t *tempMetadataStore) close() {
	if t == nil {
		return
	}
	if t.store != nil {
		t.store.Close() // the copy is not needed any more, whatever the result
	}
	os.RemoveAll(t.dir) // targetDir.removeScratch reports a failure
}

// isBetter reports whether t is newer than other, or as new and less damaged.
func (t *tempMetadataStore) isBetter(other *tempMetadataStore) bool {
	if a, b := t.machine.Applied(), other.machine.Applied(); a != b {
		return a > b
	}
	return other.gaps != nil && (t.gaps == nil || len(t.gaps.gaps) < len(other.gaps.gaps))
}

// replayBase is a place from which the log can be replayed.
type replayBase struct {
	name string
	load func(*tempMetadataStore) error
}

// newestMetadata returns the newest state of the newest epoch that has any.
func (r *salvageRun) newestMetadata(ctx context.Context) (*tempMetadataStore, error) {
	groups, err := r.sourcesByEpoch()
	if err != nil {
		return nil, err
	}
	for i, group := range groups {
		m, err := r.firstHistoryState(ctx, group)
		if err != nil {
			return nil, err
		}
		if m == nil {
			continue
		}

		r.report.Index = m.machine.Applied()
		if i > 0 {
			r.report.addDoubt(
				"the cluster was recovered in %s, which has no usable metadata: all changes since then are "+
					"missing", groups[0][0].path)
		}
		r.noteUnusedMetadata(m, slices.Concat(groups[i+1:]...))
		return m, nil
	}

	why := strings.Join(append([]string{"no usable metadata was found"}, r.report.Notes...), "\n  ")
	if slices.ContainsFunc(r.peers, func(s *sourceDir) bool { return s.identityLocked }) {
		return nil, fault.Advise(fault.New(op, fault.Refused, "%s", why), "add --unlock, or --unlock-file FILE")
	}
	return nil, fault.Advise(fault.New(op, fault.Damaged, "%s", why),
		"add the data directory of another peer, or put the damaged part back from a copy")
}

const otherMetadataNote = "%s is from another epoch, or was put aside. Files that only it has are not copied; " +
	"for them, run again with --metadata-from %[1]s"

// noteUnusedMetadata tells of metadata that was not used, and may have other files.
func (r *salvageRun) noteUnusedMetadata(m *tempMetadataStore, older []*sourceDir) {
	if r.opts.MetadataFrom != "" {
		return
	}
	for _, s := range older {
		if !slices.Contains(m.sources, s) && hasAny(s.path, "log", "state", "checkpoint") {
			r.report.addNote(otherMetadataNote, s.path)
		}
	}

	for _, s := range r.peers {
		for _, dir := range append(recovery.AsideDirs(s.path), disk.QuarantineDirs(s.join("checkpoint"))...) {
			r.report.addNote(otherMetadataNote, dir)
		}
	}

	reader, _ := m.machine.At(0)
	defer reader.Close()
	members, _ := state.NewView(reader).Members() // only for the note
	var absent []string
	for _, one := range members {
		if !slices.ContainsFunc(r.peers, isOfPeer(one.ID)) {
			absent = append(absent, printable(one.Name))
		}
	}
	if len(absent) > 0 {
		r.report.addNote("no data directory of %s was given; it may have later changes, and blocks that are missing",
			strings.Join(absent, ", "))
	}
}

func isOfPeer(id cluster.PeerID) func(*sourceDir) bool {
	return func(s *sourceDir) bool { return s.peer == id }
}

// metadataOf returns the newest state that can be made from the sources of one history, or nil.
func (r *salvageRun) metadataOf(ctx context.Context, sources []*sourceDir) (best *tempMetadataStore, err error) {
	var logs []*wal.ReadOnlyLog
	logsAreWhole := true       // every peer's log is whole at its end, so no state can be newer than the logs
	var checkpointIndex uint64 // the newest entry in the checkpoint of a further disk
	for _, s := range sources {
		if s.checkpoint != nil {
			checkpointIndex = max(checkpointIndex, s.checkpoint.Index)
			continue
		}
		peerLogs := r.openLogs(s)
		logs = append(logs, peerLogs...)
		logsAreWhole = logsAreWhole && !peerLogs[0].DamagedEnd
	}

	for _, l := range logs {
		defer l.Close()
	}
	history := raft.NewMergedLog(logs)
	logsAreWhole = logsAreWhole && checkpointIndex <= history.Last()

	for _, b := range r.replayBases(sources) {
		candidate, err := r.loadAndReplay(ctx, b, history.Last(), history.Replay)
		if ctx.Err() != nil || isFull(err) {
			candidate.close()
			best.close()
			return nil, errors.Join(err, ctx.Err())
		}
		if err != nil && fault.KindOf(err) != fault.NotExist {
			r.report.addNote("%s cannot be used whole: %s", b.name,
				strings.ReplaceAll(err.Error(), r.target.lastScratchPath(), b.name))
		}

		if candidate != nil && (best == nil || candidate.isBetter(best)) {
			best, candidate = candidate, best
		}
		candidate.close()

		// A whole state that has reached the end of sound logs cannot be beaten.
		if best != nil && best.gaps == nil && logsAreWhole && best.machine.Applied() == history.Last() {
			break
		}
	}

	if best == nil {
		return nil, nil
	}
	best.mayBeOutdated = !logsAreWhole || !history.EndsAt(best.machine.Applied())
	if best.gaps != nil {
		r.report.addDoubt("no whole metadata was found, so the readable parts of %s are used; with several peers, "+
			"--metadata-from another one may give the missing files", best.baseName)
	}

	onDisk := slices.IndexFunc(sources, func(s *sourceDir) bool {
		return s.checkpoint != nil && checkpoint.Path(s.path) == best.baseName &&
			s.checkpoint.Index == best.machine.Applied()
	})
	switch {
	case onDisk >= 0 && !history.EndsAt(best.machine.Applied()):
		r.warnCheckpointAge(sources[onDisk])
	case best.machine.Applied() < history.Last():
		r.report.addDoubt("the metadata is that of log entry %d, and the cluster had reached %d: later changes are "+
			"missing, so files may be absent or old", best.machine.Applied(), history.Last())
	case !best.closedCleanly && !history.EndsAt(best.machine.Applied()):
		r.report.addDoubt("the end of the log is missing, damaged or torn: the last changes may be missing")
	}
	return best, nil
}

// openLogs opens the log of s, and those that were put aside in it.
func (r *salvageRun) openLogs(s *sourceDir) (logs []*wal.ReadOnlyLog) {
	for i, dir := range append([]string{s.join("log")}, disk.QuarantineDirs(s.join("log"))...) {
		l, err := wal.OpenReadOnly(disk.ReadOnlyDir(dir), s.cipher())
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			r.report.addNote("%s cannot be read whole: %v", dir, err)
		case i == 0 && l.Last().Index == 0 && !s.keysOnly:
			r.report.addNote("%s has no log; changes that only this peer knew are missing", s.path)
		}
		l.DamagedEnd = l.DamagedEnd || i > 0 || l.Last().Index == 0 // the end of an earlier log confirms nothing
		logs = append(logs, l)
	}
	return logs
}

// replayBases returns all places to start from, the most promising first.
func (r *salvageRun) replayBases(sources []*sourceDir) (all []replayBase) {
	add := func(s *sourceDir, path string, load func(*tempMetadataStore, *sourceDir, string) error) {
		all = append(all, replayBase{path, func(m *tempMetadataStore) error { return load(m, s, path) }})
	}
	for _, s := range sources {
		if info, err := os.Stat(s.join("state")); err == nil && info.Mode().IsRegular() {
			// s is a checkpoint that was put aside, or is on a further disk
			add(s, s.join("state"), r.restoreCheckpoint)
		} else {
			add(s, s.join("state"), r.copyState)
		}
	}

	for _, s := range sources {
		path := checkpoint.Path(s.join("checkpoint"))
		add(s, path, r.restoreCheckpoint)
		add(s, path+".new", r.restoreCheckpoint) // it may be whole
		for _, dir := range disk.QuarantineDirs(s.join("state")) {
			add(s, dir, r.copyState)
		}
	}
	all = append(all, replayBase{"the log", func(m *tempMetadataStore) error { return r.openState(m, crypt.NewKey()) }})
	for _, s := range sources {
		for _, dir := range append([]string{s.join("state")}, disk.QuarantineDirs(s.join("state"))...) {
			add(s, dir, r.patchState)
		}
	}
	return all
}

// loadAndReplay loads a base and replays a history that ends at last. The result is nil if it has no drive. If the
// replay fails, both the state so far and the error are returned.
func (r *salvageRun) loadAndReplay(
	ctx context.Context, b replayBase, last uint64, replay func(context.Context, raft.Machine, func(uint64)) error,
) (*tempMetadataStore, error) {
	r.opts.Progress(Progress{Step: Metadata})
	m := &tempMetadataStore{baseName: b.name, dir: r.target.scratchPath()}
	if err := b.load(m); err != nil {
		m.close()
		return nil, err
	}

	from := m.machine.Applied()
	err := replay(ctx, m.machine, func(index uint64) {
		m.machine.SetFloor(index)
		r.opts.Progress(Progress{Metadata, int64(index - from), int64(max(last, index) - from)})
	})
	m.closedCleanly = m.closedCleanly && m.machine.Applied() == from

	view := meta.NewView(m.machine.At(0))
	_, rootErr := view.Stat(meta.Root)
	view.Close()
	if rootErr != nil && (m.gaps == nil || from == 0) {
		m.close()
		return nil, err
	}
	return m, err
}

// stateKey returns the key of the peer's state. Any key opens a plain one.
func (s *sourceDir) stateKey() [32]byte {
	if s.keys == nil {
		return crypt.NewKey()
	}
	return crypt.DatabaseKey(s.keys.LocalKey())
}

func (r *salvageRun) copyState(m *tempMetadataStore, s *sourceDir, dir string) error {
	closed, err := badger.Copy(dir, m.dir)
	if err != nil {
		return err
	}
	m.closedCleanly = closed && dir == s.join("state")
	if err := r.openState(m, s.stateKey()); err != nil {
		s.damagedStates[dir] = errors.Is(err, fault.Corrupt)
		return err
	}
	return r.checkCluster(m)
}

// patchState is copyState for a state that has turned out to be damaged.
func (r *salvageRun) patchState(m *tempMetadataStore, s *sourceDir, dir string) error {
	if !s.damagedStates[dir] {
		return fault.NotExist
	}
	closed, err := badger.Copy(dir, m.dir)
	if err != nil {
		return err
	}

	key := s.stateKey()
	gaps, err := badger.Patch(m.dir, key)
	if err != nil {
		return fault.NotExist // copyState has told the damage
	}

	m.closedCleanly = closed && dir == s.join("state")
	if len(gaps) > 0 {
		m.gaps = &kvStoreWithLostKeys{gaps: gaps}
	}
	if err := r.openState(m, key); err != nil {
		return err
	}
	return r.checkCluster(m)
}

// checkCluster refuses a state of another cluster, because this cluster's log must not be applied to it.
func (r *salvageRun) checkCluster(m *tempMetadataStore) error {
	reader, _ := m.machine.At(0)
	defer reader.Close()
	if g, err := state.NewView(reader).Genesis(); err == nil && !r.cluster.IsZero() && g.ClusterID != r.cluster {
		return fault.New("state", fault.Conflict, "it belongs to another cluster")
	}
	return nil
}

func (r *salvageRun) restoreCheckpoint(m *tempMetadataStore, s *sourceDir, path string) error {
	file, err := checkpoint.Open(path, s.cipher())
	if err != nil {
		return err
	}
	defer file.Close()
	if err := r.openState(m, crypt.NewKey()); err != nil {
		return err
	}
	if err := m.machine.Restore(file.Index, file.Next); err != nil {
		return err
	}
	return r.checkCluster(m)
}

// openState opens the state in the scratch directory. It is always encrypted, because a kill leaves it behind.
func (r *salvageRun) openState(m *tempMetadataStore, key [32]byte) error {
	opts := r.target.storeOptions()
	opts.Key = &key
	opts.Encrypt = func() bool { return true }
	store, err := r.target.openStore(m.dir, opts)
	if err != nil {
		return err
	}

	m.store = writebuffer.New(store, writebuffer.Options{})
	if m.gaps != nil {
		m.gaps.Store = m.store
		m.store = m.gaps
	}
	m.machine, err = state.New(m.store, state.Options{Parts: r.opts.Parts})
	return err
}
