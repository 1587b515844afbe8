package member

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/stage"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// KindReadmit is the kind of a request for readmission, and of its answer.
const KindReadmit = wire.KindAdmin + 11

// readmitTimeout is how long the leader tries to change the configuration for a request.
const readmitTimeout = 10 * time.Second

// ReadmitRequest asks the leader to admit this peer again, see cluster/raft/lost.go. nonce identifies this start:
// repeated requests with the same nonce mean the same readmission.
type ReadmitRequest struct{ Nonce uint64 }

// ReadmitReply is the leader's answer.
type ReadmitReply struct{ raft.Readmission }

func (*ReadmitRequest) Kind() wire.Kind             { return KindReadmit }
func (r *ReadmitRequest) Append(b []byte) []byte    { return wire.AppendFields(b, r.fields) }
func (r *ReadmitRequest) Decode(b []byte) error     { return wire.ReadFields(b, r.fields) }
func (r *ReadmitRequest) fields(f *wire.FieldCodec) { wire.Uints(f, &r.Nonce) }

func (*ReadmitReply) Kind() wire.Kind          { return KindReadmit }
func (r *ReadmitReply) Append(b []byte) []byte { return wire.AppendFields(b, r.fields) }
func (r *ReadmitReply) Decode(b []byte) error  { return wire.ReadFields(b, r.fields) }

func (r *ReadmitReply) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.Index, &r.Term)
	wire.Fixed(f, r.Leader[:])
}

// readmission is the leader's record of one peer: pending until the configuration is without the peer, then done.
type readmission struct {
	nonce     uint64
	done      bool
	admission raft.Readmission
}

// ServeReadmit answers once the peer is out of the configuration. Round removes it, and then adds it as a
// learner.
func (l *LeaderDuties) ServeReadmit(ctx context.Context, from cluster.PeerID, _ wire.Kind,
	body wire.Body) (wire.Message,
	error) {
	var m ReadmitRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, readmitTimeout)
	defer cancel()
	tick := time.NewTicker(stage.CheckInterval / 5)
	defer tick.Stop()

	for {
		l.mu.Lock()
		leading := l.leading
		r := l.readmits[from]
		if leading && (r == nil || r.nonce != m.Nonce) {
			r = &readmission{nonce: m.Nonce}
			l.readmits[from] = r
			l.Log.Warn("readmitting a peer that has lost its log", "peer", from.Short())
		}

		var admission raft.Readmission
		done := leading && r.done
		if done {
			admission = r.admission
		}
		l.mu.Unlock()

		switch {
		case !leading:
			return nil, fault.New("readmit", fault.NotLeader, "%s does not lead", l.ID.ID().Short())
		case done:
			return &ReadmitReply{admission}, nil
		}
		if !clock.Await(ctx, tick.C) {
			return nil, fault.New("readmit", fault.Timeout, "the configuration could not be changed in time")
		}
	}
}

// pendingReadmissions returns the members that must leave the configuration before they can be readmitted, and records
// which of them have left.
func (l *LeaderDuties) pendingReadmissions(st raft.Status) (out []cluster.PeerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.readmits {
		switch {
		case r.done:
		case slices.Contains(st.Voters, id) || slices.Contains(st.Learners, id):
			out = append(out, id)
		default:
			r.done = true
			r.admission = raft.Readmission{Index: st.Applied, Term: st.Term, Leader: st.Self}
		}
	}
	return out
}

// without returns ids except those in the second list.
func without(ids, out []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return slices.Contains(out, id) })
}
