package node

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/peer"
	"dfs/net/wire"
)

// readmitWithin is the time limit for the leader's answer, which needs a change of the configuration.
const readmitWithin = 15 * time.Second

// kindReadmit is the kind of a request for readmission, and of its answer.
const kindReadmit = wire.KindAdmin + 11

// readmitServe is how long the leader tries to change the configuration for a request.
const readmitServe = 10 * time.Second

// lostFile records that this peer's log was put aside, and that the peer is not readmitted yet.
const lostFile = "log.lost"

// lostNote is the content of lostFile.
type lostNote struct {
	Schema int       `json:"schema"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why"`
	Rejoin bool      `json:"rejoin,omitempty"` // a person moved the log aside, to rejoin a recovered cluster
}

// awaits describes the event that a peer without a log waits for.
func (l lostNote) awaits() string {
	if l.Rejoin {
		return "this peer rejoins: it waits for the state of the recovered cluster"
	}
	return "its log is lost; it waits for the others to admit it again"
}

// rottenLog is the error of a log that has rotted.
type rottenLog struct{ error }

func (r *rottenLog) Unwrap() error { return r.error }

// ownLog recovers this peer's log if it is corrupt, or if the peer was restored from a backup.
type ownLog struct {
	id     *identity.Identity
	data   *directory
	log    *slog.Logger
	events *events
	net    *peer.Net
	roster *roster
	store  *stateLog             // nil before the state is open
	hold   func(context.Context) // returns when this peer may take part in the log
	quit   func(error)           // ends the daemon

	nonce uint64      // of this start
	lost  atomic.Bool // the log was put aside, and this peer is not readmitted yet
}

// readLost checks whether the log was put aside and this peer is not readmitted yet. Then it does the same with the
// present log, which may be the rest of the old one or half of a new one.
func (o *ownLog) readLost() error {
	_, err := os.Stat(o.data.at(lostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fault.Because("data directory", fault.Permission, err)
	}
	o.lost.Store(true)
	aside, err := raft.PutLogAside(o.data.at("log"))
	if aside != "" {
		o.log.Warn("the log was put aside", "to", aside)
	}
	return o.data.unreadable("log", err)
}

// lose handles a rotten log. It first applies the entries that can still be read to the state m. If this peer is the
// only voter and the state then includes every entry, the log begins anew from the state, because no other peer was
// promised anything. If there are other voters, the log is put aside, and this peer neither votes nor answers until a
// leader has readmitted it.
func (o *ownLog) lose(m *state.Machine, cause error) error {
	dir := o.data.at("log")
	left, err := raft.Salvage(dir)
	if err == nil {
		_, err = raft.ReplayRemains(dir, o.data.cipher, m, false)
	}
	var alone bool
	var others int
	if err == nil {
		alone, others, err = o.votesAlone(m, left)
	}
	var need uint64
	if err == nil && alone {
		need, err = raft.ReplayRemains(dir, o.data.cipher, m, true)
	}
	if err == nil {
		err = m.Flush(context.Background())
	}
	if err != nil {
		return o.data.unreadable("log", fault.Wrap("mend the log", err))
	}
	if !alone {
		return o.discard(cause)
	}
	if left.Hole && others > 0 {
		need = max(need, left.Last+1) // another peer may have the entry
	}
	applied := m.Applied()
	if applied < need || applied == 0 {
		return o.data.beyondRepair("the log has rotted (%v), the state is only that of entry %d of %d, and no other "+
			"voter has the entries between", cause, applied, need)
	}
	aside, err := raft.Renew(dir, o.id.ID(), applied, left)
	if err != nil {
		return o.data.unreadable("log", err)
	}
	o.log.Error("the log has rotted; a new one begins from the state, which has every entry that is known", "index",
		applied, "aside", aside, "err", cause)
	o.events.add("log damaged", "it begins anew from the state, which has every entry that is known", "index", applied)
	return nil
}

// votesAlone reports whether this peer is certainly the only voter, and returns the number of other members.
func (o *ownLog) votesAlone(m *state.Machine, left raft.Remains) (alone bool, others int, err error) {
	r, index := m.At(0)
	defer r.Close()
	if index == 0 {
		return Alone(o.data.path), 0, nil
	}
	members, err := state.NewView(r).Members()
	others = len(members) - 1
	members = slices.DeleteFunc(members, func(m cluster.Member) bool { return m.Role != cluster.Admin })
	return others == 0 || len(members) <= 2 && slices.Equal(left.Voters, []cluster.PeerID{o.id.ID()}), others, err
}

func (o *ownLog) discard(cause error) error {
	if err := o.data.noteLost(cause); err != nil {
		return err
	}
	o.log.Error(
		"the log has rotted: it is put aside, and this peer neither votes nor answers until it is admitted again",
		"err", cause)
	o.events.add("log damaged", "it was put aside; this peer waits to be admitted again")
	return o.readLost()
}

// noteLost makes the next start put the log aside.
func (d *directory) noteLost(cause error) error { return d.writeLost(lostNote{Why: cause.Error()}) }

// noteRejoin is noteLost for a log that was moved aside.
func (d *directory) noteRejoin(cause error) error {
	return d.writeLost(lostNote{Why: cause.Error(), Rejoin: true})
}

func (d *directory) writeLost(l lostNote) error {
	l.Schema, l.Since = 1, time.Now().UTC()
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return identity.WriteFile(d.path, lostFile, append(text, '\n'))
}

// run runs the log. A peer that was restored from a backup lacks entries that it had acknowledged. It must give up its
// log, like a peer with a corrupt log. But other peers may have been restored too, and then these old logs may be all
// that exists. So the peer gives up its log only after a majority without it has removed it from the configuration.
// Until then each start tries the log again. That can succeed after an election, because a new leader does not rely on
// acknowledgements from earlier terms.
func (o *ownLog) run(ctx context.Context) error {
	o.hold(ctx)
	err := o.store.group.Run(ctx)
	var back *raft.SetBack
	if !errors.As(err, &back) {
		return err
	}
	o.log.Error("the log lacks entries that this peer had acknowledged", "err", err)
	why := fault.Advise(fault.New("data directory", fault.Corrupt,
		"%s was set back to an earlier state, by a backup or a snapshot of this machine: the others must send "+
			"what it lacks", o.data.path),
		"dfsd up --data %s", o.data.path)
	o.quit(why) // at once, because other parts now end as a consequence
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), readmitWithin)
	defer cancel()
	if _, asked := o.ask(asking); asked != nil {
		o.log.Warn("no leader readmits this peer; the next start tries the log again", "err", asked)
		return why
	}
	return errors.Join(why, o.data.noteLost(err))
}

// lostNote reads the reason why the log was lost. If the note cannot be read, it returns the zero value.
func (d *directory) lostNote() (l lostNote) {
	text, err := os.ReadFile(d.at(lostFile))
	if err != nil || json.Unmarshal(text, &l) != nil {
		return lostNote{}
	}
	return l
}

// forgetLost records that this peer has a log again.
func (d *directory) forgetLost() error {
	if err := os.Remove(d.at(lostFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.Wrap("data directory", err)
	}
	return nil
}

// recovered is called when the cluster has restarted from this peer. A log that was put aside may have entries that
// the recovered cluster lacks, so it stays.
func (d *directory) recovered() error {
	if err := disk.KeepAsides(d.at("log")); err != nil {
		return err
	}
	return d.forgetLost()
}

// readmitted is called when the new log is on disk.
func (o *ownLog) readmitted() error {
	if err := o.data.forgetLost(); err != nil {
		return err
	}
	o.lost.Store(false)
	o.events.add("log replaced", "admitted again, from a snapshot")
	return nil
}

// readmit asks the leader to admit this peer again, see cluster/raft/lost.go. nonce identifies this start: repeated
// requests with the same nonce mean the same readmission.
type readmit struct{ Nonce uint64 }

// admission is the leader's answer.
type admission struct{ raft.Admission }

func (*readmit) Kind() wire.Kind          { return kindReadmit }
func (m *readmit) Append(b []byte) []byte { return wire.AppendUint(b, m.Nonce) }
func (m *readmit) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.Nonce = r.Uint()
	return r.Done()
}

func (*admission) Kind() wire.Kind { return kindReadmit }
func (m *admission) Append(b []byte) []byte {
	return append(wire.AppendUint(wire.AppendUint(b, m.Index), m.Term), m.Leader[:]...)
}
func (m *admission) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.Index, m.Term = r.Uint(), r.Uint()
	copy(m.Leader[:], r.Fixed(len(m.Leader)))
	return r.Done()
}

// ask asks all members, until one is the leader and agrees.
func (o *ownLog) ask(ctx context.Context) (raft.Admission, error) {
	last := error(fault.New("readmit", fault.Unreachable, "no other member is known"))
	for _, id := range o.roster.everyone() {
		if id == o.id.ID() {
			continue
		}
		call, cancel := context.WithTimeout(ctx, readmitWithin)
		var reply admission
		err := o.net.Call(call, id, &readmit{o.nonce}, &reply)
		cancel()
		if err == nil {
			return reply.Admission, nil
		}
		if ctx.Err() != nil {
			return raft.Admission{}, ctx.Err()
		}
		if last = err; fault.KindOf(err) != fault.NotLeader && fault.KindOf(err) != fault.Unreachable {
			return raft.Admission{}, err
		}
	}
	return raft.Admission{}, last
}

// readmission is the leader's record of one peer: pending until the configuration is without the peer, then done.
type readmission struct {
	nonce uint64
	done  bool
	at    raft.Admission
}

// serveReadmit answers once the peer is out of the configuration. The leader's chores remove it, and then add it as a
// learner.
func (l *memberLeader) serveReadmit(ctx context.Context, from cluster.PeerID, _ wire.Kind,
	body wire.Body) (wire.Message,
	error) {
	var m readmit
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, readmitServe)
	defer cancel()
	tick := time.NewTicker(choreEvery / 5)
	defer tick.Stop()
	for {
		l.mu.Lock()
		leading, r := l.leading, l.readmits[from]
		if leading && (r == nil || r.nonce != m.Nonce) {
			r = &readmission{nonce: m.Nonce}
			l.readmits[from] = r
			l.log.Warn("readmitting a peer that has lost its log", "peer", from.Short())
		}
		var at raft.Admission
		done := leading && r.done
		if done {
			at = r.at
		}
		l.mu.Unlock()
		switch {
		case !leading:
			return nil, fault.New("readmit", fault.NotLeader, "%s does not lead", l.id.ID().Short())
		case done:
			return &admission{at}, nil
		}
		select {
		case <-ctx.Done():
			return nil, fault.New("readmit", fault.Timeout, "the configuration could not be changed in time")
		case <-tick.C:
		}
	}
}

// unadmitted returns the members that must leave the configuration before they can be readmitted, and records which of
// them have left.
func (l *memberLeader) unadmitted(st raft.Status) (out []cluster.PeerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.readmits {
		switch {
		case r.done:
		case slices.Contains(st.Voters, id) || slices.Contains(st.Learners, id):
			out = append(out, id)
		default:
			r.done = true
			r.at = raft.Admission{Index: st.Applied, Term: st.Term, Leader: st.Self}
		}
	}
	return out
}

// without returns ids except those in the second list.
func without(ids, out []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return slices.Contains(out, id) })
}

// waitsFor explains what this peer waits for if it has no log or no state, or returns "".
func (o *ownLog) waitsFor() string { return waitsFor(o.data, o.lost.Load(), o.store.group.Status()) }
