package node

import (
	"errors"
	"slices"

	"dfs/blockstore/kv/badger"
	"dfs/cluster/checkpoint"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// unusableStateError is the error of a state that is provably damaged, is empty, or is older than the log's first
// entry.
type unusableStateError struct{ error }

func (u *unusableStateError) Unwrap() error { return u.error }

// errNoState is the cause for a state that is missing or empty.
var errNoState = fault.New("state", fault.NotExist, "it is empty")

// checkpointOwner returns the text by which a checkpoint names its peer. The logs of two epochs have the same indexes
// for other entries, so the epoch is a part of it.
func checkpointOwner(id *identity.Identity) string {
	return id.Cluster.String() + "/" + id.ID().String() + "/" + id.Epoch.String()
}

// newSaver returns the saver of the machine's checkpoint.
func (n *Node) newSaver(m *state.Machine) *checkpoint.Saver {
	return checkpoint.NewSaver(m, checkpoint.Options{
		Dir:        n.data.PartPath(datadir.CheckpointDir),
		Owner:      checkpointOwner(n.id),
		Cipher:     n.data.Cipher,
		Log:        n.log,
		Free:       func() (int64, error) { return n.data.Free(datadir.CheckpointDir) },
		Spare:      datadir.GrowReserve,
		SpareLeast: datadir.StartReserve,
		Serves:     n.started.Load,
		Drain:      n.state.Drain,
		Alone:      func() bool { return storesAlone(m, n.id.ID()) },
		Parts:      []string{n.data.PartPath("state"), n.data.PartPath("log")},
		OnProblem:  func(err error) { n.events.Add("no checkpoint", fault.Text(err)) },
		OnRollback: func(kept string) { n.events.Add("rolled back", n.data.RollbackAdvice(kept)) },
		Verify:     cyclicDependencyProxy{n}.verifyState,
		SyncLog:    cyclicDependencyProxy{n}.syncLog,
		Disks:      cyclicDependencyProxy{n}.checkpointDisks,
		Burst:      cyclicDependencyProxy{n}.upkeepWindow,
		OnReplace:  cyclicDependencyProxy{n}.beforeSnapshot,
		OnChunk:    cyclicDependencyProxy{n}.notifyCatchingUp,
	})
}

// storesAlone reports whether no other member than self stores data, or the state cannot tell.
func storesAlone(m *state.Machine, self cluster.PeerID) bool {
	r, index := m.At(0)
	defer r.Close()
	if index == 0 {
		return true
	}
	members, err := state.NewView(r).Members()
	return err != nil || (len(members) > 0 &&
		!slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID != self && !m.NoStore }))
}

// rebuildState replaces a state that cannot be used: from the checkpoint, or else with an empty one that the log or
// another peer fills. The old state moves aside. If nothing can replace it, nothing is changed.
func (n *Node) rebuildState(cause error) error {
	if err := n.closeState(); err != nil {
		return errors.Join(cause, err)
	}

	logSummary, err := raft.SummarizeLog(n.logOptions())
	logCorrupt := errors.Is(err, fault.Corrupt)
	if err != nil && !logCorrupt {
		return n.data.AdviseUnreadable("log", err)
	}

	path := checkpoint.Path(n.data.PartPath(datadir.CheckpointDir))
	head, checkpointErr := checkpoint.Verify(path, n.data.Cipher)
	isOnlyMember := (len(logSummary.Peers) <= 1 && datadir.WasOnlyMember(n.data.Path)) ||
		(len(logSummary.Peers) == 1 && len(n.data.ReadPeers()) == 0)
	switch kind := fault.KindOf(checkpointErr); {
	case kind == fault.NotExist, kind == fault.Corrupt, kind == fault.Refused, kind == fault.Unsupported:
	case checkpointErr != nil:
		return n.data.AdviseUnreadable(datadir.CheckpointDir, checkpointErr)
	case head.Owner != checkpointOwner(n.id):
		checkpointErr = fault.New("checkpoint", fault.Conflict, "it belongs to %s", head.Owner)
	case !logCorrupt && (head.Index+1 < logSummary.First || (isOnlyMember && head.Index > logSummary.Last)):
		checkpointErr = fault.New("checkpoint", fault.Conflict, "it is of entry %d, and the log has entries %d to %d",
			head.Index, logSummary.First, logSummary.Last)
	}

	// Without a checkpoint and without other peers, only a log that still begins at entry 1 can rebuild the state.
	if wholeLog := logSummary.First == 1 && logSummary.Last > 0 &&
		head.Index <= logSummary.Last; checkpointErr != nil && isOnlyMember &&
		!wholeLog {
		return n.data.BeyondRepairError(
			"the state cannot be used (%v), nor can its second copy (%v), and no other peer "+
				"has the metadata", cause, checkpointErr)
	}
	if cause == errNoState && checkpointErr != nil {
		return nil // as on a peer that has just joined
	}

	if cause != errNoState {
		movedTo, err := badger.PutAside(n.data.PartPath("state"))
		if err != nil {
			return errors.Join(cause, err)
		}
		n.log.Error("the state cannot be used; it was put aside and is rebuilt", "to", movedTo, "err", cause)
		n.events.Add("state damaged", "it was put aside, and is rebuilt")
	}

	if checkpointErr != nil {
		n.log.Warn("the checkpoint cannot be used; the state comes from the log or from another peer", "err",
			checkpointErr)
		return nil
	}
	n.log.Warn("the state is rebuilt from the checkpoint", "index", head.Index)
	return n.withBareState(func(m *state.Machine) error {
		return checkpoint.Install(path, n.data.Cipher, m, func() {})
	})
}

// withBareState opens the state for fn, without the parts that follow it, and closes it.
func (n *Node) withBareState(fn func(*state.Machine) error) error {
	if err := n.closeState(); err != nil {
		return err
	}
	store, err := n.data.OpenState(n.id)
	if err != nil {
		return n.data.AdviseUnreadable("state", err)
	}
	m, err := state.New(store, state.Options{Parts: stateParts(n.log), Log: n.log})
	if err == nil {
		err = fn(m)
	}
	return errors.Join(err, store.Close())
}

func (n *Node) closeState() (err error) {
	if n.state != nil {
		err = n.state.Close()
		n.state = nil
	}
	return err
}
