package node

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"dfs/blockstore/kv/badger"
	"dfs/cluster/checkpoint"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/state"
)

// checkpointDir has the second copy of the state.
const checkpointDir = "checkpoint"

// unusableState is the error of a state that is provably damaged, is empty, or is older than the log's first entry.
type unusableState struct{ error }

func (u *unusableState) Unwrap() error { return u.error }

// errNoState is the cause for a state that is missing or empty.
var errNoState = fault.New("state", fault.NotExist, "it is empty")

// checkpointOwner returns the text by which a checkpoint names its peer. The logs of two epochs have the same indexes
// for other entries, so the epoch is a part of it.
func checkpointOwner(id *identity.Identity) string {
	return id.Cluster.String() + "/" + id.ID().String() + "/" + id.Epoch.String()
}

// newKeeper returns the keeper of the machine's checkpoint.
func (n *Node) newKeeper() *checkpoint.Keeper {
	u, s := n.upkeep, n.store
	return checkpoint.NewKeeper(s.machine, checkpoint.Options{
		Dir: n.data.at(checkpointDir), Owner: checkpointOwner(n.id), Cipher: n.data.cipher, Log: n.log,
		Verify: func() error { return u.distrust("the replicated state", u.kv.Verify()) },
		Free:   func() (int64, error) { return n.data.left(checkpointDir) },
		Spare:  growReserve, SpareLeast: startReserve,
		Serves: n.started.Load, Drain: n.state.Drain,
		Alone: func() (alone bool) {
			err := s.facts(func(v state.View) error {
				members, err := v.Members()
				alone = len(members) == 1
				return err
			})
			return alone || err != nil
		},
		Parts:     []string{n.data.at("state"), n.data.at("log")},
		OnChunk:   func() { n.mounted.driver.CatchingUp() },
		OnProblem: func(err error) { n.events.add("no checkpoint", err.Error()) },
	})
}

// rebuildState replaces a state that cannot be used: from the checkpoint, or else with an empty one that the log or
// another peer fills. The old state moves aside. If nothing can replace it, nothing is changed.
func (n *Node) rebuildState(why error) error {
	if err := n.closeState(); err != nil {
		return errors.Join(why, err)
	}
	log, err := raft.SpanOf(n.logOptions())
	rotten := errors.Is(err, fault.Corrupt)
	if err != nil && !rotten {
		return n.data.unreadable("log", err)
	}
	path := checkpoint.Path(n.data.at(checkpointDir))
	head, unfit := checkpoint.Verify(path, n.data.cipher)
	alone := len(log.Peers) <= 1 && Alone(n.data.path) || len(log.Peers) == 1 && len(n.data.readPeers()) == 0
	switch kind := fault.KindOf(unfit); {
	case kind == fault.NotExist, kind == fault.Corrupt, kind == fault.Refused, kind == fault.Unsupported:
	case unfit != nil:
		return n.data.unreadable(checkpointDir, unfit)
	case head.Owner != checkpointOwner(n.id):
		unfit = fault.New("checkpoint", fault.Conflict, "it belongs to %s", head.Owner)
	case !rotten && (head.Index+1 < log.First || alone && head.Index > log.Last):
		unfit = fault.New("checkpoint", fault.Conflict, "it is of entry %d, and the log has entries %d to %d",
			head.Index, log.First, log.Last)
	}
	if wholeLog := log.First == 1 && log.Last > 0 && head.Index <= log.Last; unfit != nil && alone && !wholeLog {
		return n.data.beyondRepair("the state cannot be used (%v), nor can its second copy (%v), and no other peer "+
			"has the metadata", why, unfit)
	}
	if why == errNoState && unfit != nil {
		return nil // as on a peer that has just joined
	}
	if why != errNoState {
		aside, err := badger.PutAside(n.data.at("state"))
		if err != nil {
			return errors.Join(why, err)
		}
		n.log.Error("the state cannot be used; it was put aside and is rebuilt", "to", aside, "err", why)
		n.events.add("state damaged", "it was put aside, and is rebuilt")
	}
	if unfit != nil {
		n.log.Warn("the checkpoint cannot be used; the state comes from the log or from another peer", "err", unfit)
		return nil
	}
	n.log.Warn("the state is rebuilt from the checkpoint", "index", head.Index)
	return n.mendState(func(m *state.Machine) error { return checkpoint.Install(path, n.data.cipher, m, func() {}) })
}

// mendState opens the state for fn, without the parts that follow it, and closes it.
func (n *Node) mendState(fn func(*state.Machine) error) error {
	if err := n.closeState(); err != nil {
		return err
	}
	store, err := n.data.openState(n.id)
	if err != nil {
		return n.data.unreadable("state", err)
	}
	m, err := state.New(store, state.Options{Parts: stateParts(n.log), Log: n.log})
	if err == nil {
		err = fn(m)
	}
	return errors.Join(err, store.Close())
}

func (n *Node) closeState() (err error) {
	if n.state != nil {
		err, n.state = n.state.Close(), nil
	}
	return err
}

// beyondRepair is the error of a peer whose metadata no start can restore.
func (d *directory) beyondRepair(format string, args ...any) error {
	return fault.Advise(fault.New("data directory", fault.Corrupt, format, args...),
		"restore %s from a backup; or save the files with %s", d.path, d.adviceSalvage())
}

func (d *directory) adviceSalvage() string { return "dfsd salvage " + d.path + " --to DIR" }

// unreadable adds the next step to an error that keeps a part from being opened, and that is not damage.
func (d *directory) unreadable(part string, err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	is := func(e error) bool { return errors.Is(err, e) || strings.Contains(err.Error(), e.Error()) }
	switch at := d.at(part); {
	case is(syscall.EIO) && part == "state":
		return fault.Advise(err, "look for errors of the disk (dmesg); if only a sector is bad: mv %s %s.bad, and "+
			"dfsd up rebuilds it", at, at)
	case is(syscall.EIO):
		return fault.Advise(err, "look for errors of the disk (dmesg); if only a sector is bad: replace the file "+
			"with a copy made by ddrescue, then dfsd up")
	case is(fs.ErrPermission):
		return fault.Advise(err, "give all of %s to the user who runs dfsd (chown -R; this is user %d), then dfsd up",
			d.path, os.Getuid())
	}
	return fault.Advise(err, "nothing is damaged: remove the cause, then dfsd up")
}

// waitsFor explains what a peer without a log or a state waits for, and what to do if it never comes. It returns "" if
// the peer has both, or receives them now.
func waitsFor(d *directory, lost bool, g raft.Status) string {
	switch {
	case g.CatchUp.Active:
		return ""
	case lost:
		return d.lostNote().awaits() + "; start them, or if most voters have lost theirs: " + adviceRecover
	case g.Applied == 0 && g.First > 1:
		return "fetching the state from the others, but none sends it yet: start them, or if none has it: " +
			d.adviceSalvage()
	}
	return ""
}
