package recovery

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/peer"
)

// readmitTimeout is the time limit for the leader's answer, which needs a change of the configuration.
const readmitTimeout = 15 * time.Second

// CorruptLogError is the error of a log that has rotted.
type CorruptLogError struct{ Err error }

func (e *CorruptLogError) Error() string { return e.Err.Error() }
func (e *CorruptLogError) Unwrap() error { return e.Err }

// LocalPeer has the parts of a peer that exist before its log and its state are open.
type LocalPeer struct {
	ID     *identity.Identity
	Data   *datadir.Dir
	Log    *slog.Logger
	Events *events.RecentRing
	Net    *peer.Net
	Roster *roster.Roster
	Exit   *stage.DaemonShutdownTrigger
}

// LogRepairer recovers this peer's log if it is corrupt, or if the peer was restored from a backup.
type LogRepairer struct {
	LocalPeer
	Lost  atomic.Bool // the log was put aside, and this peer is not readmitted yet
	nonce uint64      // of this start
}

// OpenLogRepairer finds out whether the log is lost. Call it before the log is opened.
func OpenLogRepairer(local LocalPeer) (*LogRepairer, error) {
	repairer := &LogRepairer{LocalPeer: local, nonce: statelog.Random()}
	return repairer, repairer.putAsideIfLost()
}

// putAsideIfLost checks whether the log was put aside and this peer is not readmitted yet. Then it does the same with
// the present log, which may be the rest of the old one or half of a new one.
func (l *LogRepairer) putAsideIfLost() error {
	_, err := os.Stat(l.Data.PartPath(datadir.LostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return oserr.Wrap("data directory", err)
	}
	l.Lost.Store(true)
	aside, err := raft.PutLogAside(l.Data.PartPath("log"))
	if aside != "" {
		l.Log.Warn("the log was put aside", "to", aside)
	}
	return l.Data.AdviseUnreadable("log", err)
}

// HandleCorruption handles a rotten log. It first applies the entries that can still be read to the state m. If this
// peer is the only voter and the state then includes every entry, the log begins anew from the state, because no other
// peer was promised anything. If there are other voters, the log is put aside, and this peer neither votes nor answers
// until a leader has readmitted it.
func (l *LogRepairer) HandleCorruption(machine *state.Machine, cause error) error {
	dir := l.Data.PartPath("log")
	salvaged, err := raft.Salvage(dir)
	if err == nil {
		_, err = raft.ReplayRemains(dir, l.Data.Cipher, machine, false)
	}

	var isOnlyVoter bool
	var otherMembers int
	if err == nil {
		isOnlyVoter, otherMembers, err = l.checkOnlyVoter(machine, salvaged)
	}

	var requiredIndex uint64

	// The only voter has no other source, so its uncommitted entries count too.
	if err == nil && isOnlyVoter {
		requiredIndex, err = raft.ReplayRemains(dir, l.Data.Cipher, machine, true)
	}
	if err == nil {
		err = machine.Flush(context.Background())
	}
	if err != nil {
		return l.Data.AdviseUnreadable("log", fault.Wrap("mend the log", err))
	}

	if !isOnlyVoter {
		return l.discardLog(cause)
	}

	if salvaged.Hole && otherMembers > 0 {
		requiredIndex = max(requiredIndex, salvaged.Last+1) // another peer may have the entry
	}
	applied := machine.Applied()
	if applied < requiredIndex || applied == 0 {
		return l.Data.BeyondRepairError(
			"the log has rotted (%v), the state is only that of entry %d of %d, and no other "+
				"voter has the entries between", cause, applied, requiredIndex)
	}

	aside, err := raft.RestartLog(dir, l.ID.ID(), applied, salvaged)
	if err != nil {
		return l.Data.AdviseUnreadable("log", err)
	}
	l.Log.Error("the log has rotted; a new one begins from the state, and the last changes may be lost", "index",
		applied, "aside", aside, "err", cause)
	l.Events.Add("log damaged", "it is restarted from the state; if the daemon had crashed, the last changes before "+
		"that may be lost: check the newest files", "index", applied)
	return nil
}

// checkOnlyVoter reports whether this peer is certainly the only voter, and returns the number of other members.
func (l *LogRepairer) checkOnlyVoter(m *state.Machine, salvaged raft.SalvagedLog) (alone bool, others int, err error) {
	r, index := m.At(0)
	defer r.Close()
	if index == 0 {
		return datadir.WasOnlyMember(l.Data.Path), 0, nil
	}
	members, err := state.NewView(r).Members()
	others = len(members) - 1
	if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Vote == cluster.VoteSpare && m.MayVote() }) {
		return others == 0, others, err // the lost entries may have handed the vote over
	}
	hasNearVoter := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Near() && m.MayVote() })
	members = slices.DeleteFunc(members, func(m cluster.Member) bool { // these do not raise the number of voters
		return !m.MayVote() || m.Vote == cluster.VoteNo ||
			(m.Vote == cluster.VoteAuto && (m.NoStore || (hasNearVoter && m.CopyLater > 0)))
	})
	return others == 0 || (len(members) <= 2 && slices.Equal(salvaged.Voters, []cluster.PeerID{l.ID.ID()})), others, err
}

func (l *LogRepairer) discardLog(cause error) error {
	if err := l.Data.MarkLogLost(cause); err != nil {
		return err
	}
	l.Log.Error(
		"the log has rotted: it is put aside, and this peer neither votes nor answers until it is admitted again",
		"err", cause)
	l.Events.Add("log damaged", "it was put aside; this peer waits to be admitted again")
	return l.putAsideIfLost()
}

// Run runs the log. A peer that was restored from a backup lacks entries that it had acknowledged. It must give up its
// log, like a peer with a corrupt log. But other peers may have been restored too, and then these old logs may be all
// that exists. So the peer gives up its log only after a majority without it has removed it from the configuration.
// Until then each start tries the log again. That can succeed after an election, because a new leader does not rely on
// acknowledgements from earlier terms.
func (l *LogRepairer) Run(ctx context.Context, g *raft.Group) error {
	err := g.Run(ctx)
	var rolledBack *raft.ReplicaRolledBackError
	if !errors.As(err, &rolledBack) {
		return err
	}

	l.Log.Error("this peer was set back, as by a backup: it restarts, and the others send what it lacks", "err", err)
	l.Exit.Quit(ErrRestart) // at once, because other parts now end as a consequence

	requestCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readmitTimeout)
	defer cancel()
	if _, requestErr := l.RequestReadmission(requestCtx); requestErr != nil {
		l.Log.Warn("no leader readmits this peer; the next start tries the log again", "err", requestErr)
		return ErrRestart
	}
	return errors.Join(ErrRestart, l.Data.MarkLogLost(err))
}

// Readmitted is called when the new log is on disk.
func (l *LogRepairer) Readmitted() error {
	if err := l.Data.ClearLogLost(); err != nil {
		return err
	}
	l.Lost.Store(false)
	l.Events.Add("log replaced", "admitted again: this machine shows the same files as the others")
	return nil
}

// RequestReadmission asks all members, until one is the leader and agrees.
func (l *LogRepairer) RequestReadmission(ctx context.Context) (raft.Admission, error) {
	lastErr := error(fault.New("readmit", fault.Unreachable, "no other member is known"))
	for _, id := range l.Roster.PeersToDial() {
		if id == l.ID.ID() {
			continue
		}
		callCtx, cancel := context.WithTimeout(ctx, readmitTimeout)
		var reply member.ReadmitReply
		err := l.Net.Call(callCtx, id, &member.ReadmitRequest{Nonce: l.nonce}, &reply)
		cancel()
		if err == nil {
			return reply.Admission, nil
		}
		if ctx.Err() != nil {
			return raft.Admission{}, ctx.Err()
		}
		lastErr = err
		if fault.KindOf(err) != fault.NotLeader && fault.KindOf(err) != fault.Unreachable {
			return raft.Admission{}, err
		}
	}
	return raft.Admission{}, lastErr
}

// WaitsFor explains what a peer without a log or a state waits for, and what to do if it never comes. It returns "" if
// the peer has both, or receives them now.
func (l *LogRepairer) WaitsFor(status raft.Status) string {
	switch {
	case status.CatchUp.Active:
		return ""
	case l.Lost.Load():
		return l.Data.ReadLostLog().WaitReason() + "; start them, or if most voters have lost theirs: " + adviceRecover
	case status.Applied == 0 && status.First > 1:
		return "fetching the state from the others, but none sends it yet: start them, or if none has it: " +
			l.Data.SalvageCommand()
	}
	return ""
}
