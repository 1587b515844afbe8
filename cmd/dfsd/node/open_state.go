package node

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cmd/dfsd/planehost"
	"dfs/fs/coherence"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
	"dfs/sched/plane"
)

// openState opens the log and the state. It replaces either if it is provably damaged. Any other error ends the start.
func (n *Node) openState() (err error) {
	n.session.ID.Store(statelog.RandomSession())
	n.logRepairer, err = recovery.OpenLogRepairer(recovery.LocalPeer{
		ID:     n.id,
		Data:   n.data,
		Log:    n.log,
		Events: n.events,
		Net:    n.net,
		Roster: n.roster,
		Exit:   &n.DaemonShutdownTrigger,
	})
	if err != nil {
		return err
	}
	if err := n.data.CheckStartRoom(); err != nil {
		return err
	}

	err = n.tryOpenState(n.ca != nil)
	var unusable *unusableStateError
	if errors.As(err, &unusable) {
		if err = n.rebuildState(unusable.error); err == nil {
			err = n.tryOpenState(true)
		}
	}

	var corruptLog *recovery.CorruptLogError
	if errors.As(err, &corruptLog) {
		if err = n.withBareState(func(m *state.Machine) error {
			return n.logRepairer.HandleCorruption(m, corruptLog.Err)
		}); err == nil {
			err = n.tryOpenState(true)
		}
	}
	return err
}

// openCheckpoint reads the head of the checkpoint, and compares it with the log.
func (n *Node) openCheckpoint() error {
	last := n.store.Group.Tail().Last
	if n.logRepairer.Lost.Load() {
		last = math.MaxUint64
	}
	return n.checkpoints.Open(last)
}

// tryOpenState opens the state and the log as they are on the disk. It may return a *CorruptLogError or an
// *unusableStateError.
func (n *Node) tryOpenState(mayBeEmpty bool) error {
	m, err := n.openMachine()
	switch {
	case errors.Is(err, fault.Corrupt):
		return &unusableStateError{err}
	case err != nil:
		return n.data.AdviseUnreadable("state", err)
	case m.Applied() == 0 && !mayBeEmpty:
		return &unusableStateError{errNoState}
	}

	n.data.WatchDisks(n.roster, m, n.net)
	n.checkpoints = n.newSaver(m)
	group, err := n.openGroup(m)
	if err != nil {
		return err
	}

	n.state.GateOnLog(group)
	n.store = &drive.MetaStore{Log: n.log, Leaving: cyclicDependencyProxy{n}.leavingErr, Client: &statelog.Client{
		Group:    group,
		Machine:  m,
		Session:  &n.session,
		Releases: &statelog.ReleaseTracker{},
		Applied: statelog.NewAppliedIndex(m.Applied(), group.ReadIndex, cyclicDependencyProxy{n}.recoveryAdvice,
			n.net.ScaleTimeout),
		CutOff: statelog.NewPartitionWriteGuard(cyclicDependencyProxy{n}.isCutOff),
	}}
	return nil
}

// smallSegmentBytes is the size of the log's segments with Config.LogKeep, because the log is truncated by whole
// segments.
const smallSegmentBytes = 256 << 10

// openMachine opens the state, and checks it while it can still be replaced.
func (n *Node) openMachine() (_ *state.Machine, err error) {
	n.state, err = n.data.OpenState(n.id)
	if err != nil {
		return nil, err
	}
	m, err := state.New(n.state, state.Options{Parts: stateParts(n.log), Members: n.roster, Log: n.log})
	if err != nil {
		return nil, err
	}
	if err := n.data.CheckState(m); err != nil {
		return nil, err
	}
	return m, planehost.CheckState(m)
}

// logOptions returns the options that describe the files of the log.
func (n *Node) logOptions() raft.Options {
	opts := raft.Options{
		Self:    n.id.ID(),
		Cluster: n.id.Cluster.String(),
		Dir:     n.data.PartPath("log"),
		Cipher:  n.data.Cipher,
	}
	if n.cfg.LogKeep > 0 {
		opts.SegmentBytes = smallSegmentBytes
	}
	return opts
}

// openGroup opens the log.
func (n *Node) openGroup(m *state.Machine) (*raft.Group, error) {
	fileOpts := n.logOptions()
	latencySource := raftDelaySource{n.net, m}
	idlePolicy := drive.IdlePolicy{
		Levels: m,
		After:  cmp.Or(n.cfg.RestAfter, coherence.IdleAfter),
		May:    cyclicDependencyProxy{n}.mayStandBy,
	}

	group, err := raft.Open(cyclicDependencyProxy{n}.withLogCallbacks(raft.Options{
		Self:      fileOpts.Self,
		Cluster:   fileOpts.Cluster,
		Dir:       fileOpts.Dir,
		Disk:      n.data.Stalls.Entries,
		Stalls:    n.data.Stalls,
		Transport: n.net,
		Machine:   n.checkpoints,
		Session:   n.session.ID.Load(),
		Mounted:   n.cfg.Mount != "",
		Bootstrap: n.ca != nil,
		Now:       clock.Boot,
		Wall:      n.cfg.Machine.Now,
		Keep:      n.cfg.LogKeep,

		SegmentBytes: fileOpts.SegmentBytes,
		Cipher:       fileOpts.Cipher,

		Log:            n.log,
		DiskNearlyFull: n.data.IsLowOnSpace,
		Far:            latencySource.isFar,
		Delays:         latencySource,
		IdlePolicy:     idlePolicy,
		StoresNothing:  func() bool { return n.cfg.NoStore && n.roster.StoresNothing() },
		ReadsSnapshots: func(id cluster.PeerID) bool { return n.roster.HasReported(id, m.Level()) },
		Lost:           n.logRepairer.Lost.Load(),
		Readmit:        n.logRepairer.RequestReadmission,
		Members:        n.roster.PeersToDial,
		Readmitted:     n.logRepairer.Readmitted,
	}))

	switch {
	case errors.Is(err, fault.Corrupt):
		return nil, &recovery.CorruptLogError{Err: err}
	case errors.Is(err, fault.Conflict):
		return nil, &unusableStateError{err}
	case err != nil:
		return nil, n.data.AdviseUnreadable("log", err)
	}
	n.net.HandleInline(wire.KindRaft, wire.KindLease+15)
	return group, nil
}

// farDistanceMin is the round trip from which a shortcut for proposals saves more time than its two or three messages
// take.
const farDistanceMin = time.Millisecond

// movedRTTMin is a smoothed round trip that load alone seldom causes. The distance of a machine that keeps its
// connections while it travels needs hundreds of pings to reach farDistanceMin.
const movedRTTMin = 10 * time.Millisecond

// raftDelaySource implements raft.DelaySource. It asks for levels below the floor, because the log runs there
// beside old programs.
type raftDelaySource struct {
	*peer.Net
	levels level.FormatLevelSource
}

func (s raftDelaySource) LongLeases() bool { return s.levels.Level() >= level.Safety }

func (s raftDelaySource) RelaysMatches() bool { return s.levels.Level() >= level.Programs }

// isFar reports whether the proposals of a peer take shortcuts.
func (s raftDelaySource) isFar(id cluster.PeerID) bool {
	return s.levels.Level() >= level.Shortcuts && (s.Distance(id) >= farDistanceMin || s.RTT(id) >= movedRTTMin)
}

// stateParts returns the parts of the state that follow the log, besides the facts.
func stateParts(log *slog.Logger) map[byte]state.SubStateMachine {
	return map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}, state.TagPlane: plane.Part{Log: log}}
}

// StateParts returns the parts of the replicated state, for a program that applies the log of a stopped peer.
func StateParts() map[byte]state.SubStateMachine { return stateParts(slog.New(slog.DiscardHandler)) }
