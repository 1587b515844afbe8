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
	"dfs/net/peer"
)

// readmitWithin is the time limit for the leader's answer, which needs a change of the configuration.
const readmitWithin = 15 * time.Second

// RottenLog is the error of a log that has rotted.
type RottenLog struct{ Err error }

func (r *RottenLog) Error() string { return r.Err.Error() }
func (r *RottenLog) Unwrap() error { return r.Err }

// Local has the parts of a peer that exist before its log and its state are open.
type Local struct {
	ID     *identity.Identity
	Data   *datadir.Dir
	Log    *slog.Logger
	Events *events.List
	Net    *peer.Net
	Roster *roster.Roster
	Exit   *stage.Exit
}

// OwnLog recovers this peer's log if it is corrupt, or if the peer was restored from a backup.
type OwnLog struct {
	Local
	Lost  atomic.Bool // the log was put aside, and this peer is not readmitted yet
	nonce uint64      // of this start
}

// OpenOwnLog finds out whether the log is lost. Call it before the log is opened.
func OpenOwnLog(l Local) (*OwnLog, error) {
	o := &OwnLog{Local: l, nonce: statelog.Random()}
	return o, o.readLost()
}

// readLost checks whether the log was put aside and this peer is not readmitted yet. Then it does the same with the
// present log, which may be the rest of the old one or half of a new one.
func (o *OwnLog) readLost() error {
	_, err := os.Stat(o.Data.At(datadir.LostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fault.Because("data directory", fault.Permission, err)
	}
	o.Lost.Store(true)
	aside, err := raft.PutLogAside(o.Data.At("log"))
	if aside != "" {
		o.Log.Warn("the log was put aside", "to", aside)
	}
	return o.Data.Unreadable("log", err)
}

// Lose handles a rotten log. It first applies the entries that can still be read to the state m. If this peer is the
// only voter and the state then includes every entry, the log begins anew from the state, because no other peer was
// promised anything. If there are other voters, the log is put aside, and this peer neither votes nor answers until a
// leader has readmitted it.
func (o *OwnLog) Lose(m *state.Machine, cause error) error {
	dir := o.Data.At("log")
	left, err := raft.Salvage(dir)
	if err == nil {
		_, err = raft.ReplayRemains(dir, o.Data.Cipher, m, false)
	}

	var alone bool
	var others int
	if err == nil {
		alone, others, err = o.votesAlone(m, left)
	}

	var need uint64
	if err == nil && alone {
		need, err = raft.ReplayRemains(dir, o.Data.Cipher, m, true)
	}
	if err == nil {
		err = m.Flush(context.Background())
	}
	if err != nil {
		return o.Data.Unreadable("log", fault.Wrap("mend the log", err))
	}

	if !alone {
		return o.discard(cause)
	}

	if left.Hole && others > 0 {
		need = max(need, left.Last+1) // another peer may have the entry
	}
	applied := m.Applied()
	if applied < need || applied == 0 {
		return o.Data.BeyondRepair("the log has rotted (%v), the state is only that of entry %d of %d, and no other "+
			"voter has the entries between", cause, applied, need)
	}

	aside, err := raft.Renew(dir, o.ID.ID(), applied, left)
	if err != nil {
		return o.Data.Unreadable("log", err)
	}
	o.Log.Error("the log has rotted; a new one begins from the state, and the last changes may be lost", "index",
		applied, "aside", aside, "err", cause)
	o.Events.Add("log damaged", "it begins anew from the state; if the daemon had crashed, the last changes before "+
		"that may be lost: check the newest files", "index", applied)
	return nil
}

// votesAlone reports whether this peer is certainly the only voter, and returns the number of other members.
func (o *OwnLog) votesAlone(m *state.Machine, left raft.Remains) (alone bool, others int, err error) {
	r, index := m.At(0)
	defer r.Close()
	if index == 0 {
		return datadir.Alone(o.Data.Path), 0, nil
	}
	members, err := state.NewView(r).Members()
	others = len(members) - 1
	if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Vote == cluster.VoteSpare && m.MayVote() }) {
		return others == 0, others, err // the lost entries may have handed the vote over
	}
	nearVotes := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Near() && m.MayVote() })
	members = slices.DeleteFunc(members, func(m cluster.Member) bool { // these do not raise the number of voters
		return !m.MayVote() || m.Vote == cluster.VoteNo ||
			(m.Vote == cluster.VoteAuto && (m.NoStore || (nearVotes && m.CopyLater > 0)))
	})
	return others == 0 || (len(members) <= 2 && slices.Equal(left.Voters, []cluster.PeerID{o.ID.ID()})), others, err
}

func (o *OwnLog) discard(cause error) error {
	if err := o.Data.NoteLost(cause); err != nil {
		return err
	}
	o.Log.Error(
		"the log has rotted: it is put aside, and this peer neither votes nor answers until it is admitted again",
		"err", cause)
	o.Events.Add("log damaged", "it was put aside; this peer waits to be admitted again")
	return o.readLost()
}

// Run runs the log. A peer that was restored from a backup lacks entries that it had acknowledged. It must give up its
// log, like a peer with a corrupt log. But other peers may have been restored too, and then these old logs may be all
// that exists. So the peer gives up its log only after a majority without it has removed it from the configuration.
// Until then each start tries the log again. That can succeed after an election, because a new leader does not rely on
// acknowledgements from earlier terms.
func (o *OwnLog) Run(ctx context.Context, g *raft.Group) error {
	err := g.Run(ctx)
	var back *raft.SetBack
	if !errors.As(err, &back) {
		return err
	}

	o.Log.Error("this peer was set back, as by a backup: it restarts, and the others send what it lacks", "err", err)
	o.Exit.Quit(ErrAgain) // at once, because other parts now end as a consequence

	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), readmitWithin)
	defer cancel()
	if _, asked := o.Ask(asking); asked != nil {
		o.Log.Warn("no leader readmits this peer; the next start tries the log again", "err", asked)
		return ErrAgain
	}
	return errors.Join(ErrAgain, o.Data.NoteLost(err))
}

// Readmitted is called when the new log is on disk.
func (o *OwnLog) Readmitted() error {
	if err := o.Data.ForgetLost(); err != nil {
		return err
	}
	o.Lost.Store(false)
	o.Events.Add("log replaced", "admitted again: this machine shows the same files as the others")
	return nil
}

// Ask asks all members, until one is the leader and agrees.
func (o *OwnLog) Ask(ctx context.Context) (raft.Admission, error) {
	last := error(fault.New("readmit", fault.Unreachable, "no other member is known"))
	for _, id := range o.Roster.Everyone() {
		if id == o.ID.ID() {
			continue
		}
		call, cancel := context.WithTimeout(ctx, readmitWithin)
		var reply member.Readmitted
		err := o.Net.Call(call, id, &member.Readmit{Nonce: o.nonce}, &reply)
		cancel()
		if err == nil {
			return reply.Admission, nil
		}
		if ctx.Err() != nil {
			return raft.Admission{}, ctx.Err()
		}
		last = err
		if fault.KindOf(err) != fault.NotLeader && fault.KindOf(err) != fault.Unreachable {
			return raft.Admission{}, err
		}
	}
	return raft.Admission{}, last
}

// WaitsFor explains what a peer without a log or a state waits for, and what to do if it never comes. It returns "" if
// the peer has both, or receives them now.
func (o *OwnLog) WaitsFor(g raft.Status) string {
	switch {
	case g.CatchUp.Active:
		return ""
	case o.Lost.Load():
		return o.Data.LostNote().Awaits() + "; start them, or if most voters have lost theirs: " + adviceRecover
	case g.Applied == 0 && g.First > 1:
		return "fetching the state from the others, but none sends it yet: start them, or if none has it: " +
			o.Data.AdviceSalvage()
	}
	return ""
}
