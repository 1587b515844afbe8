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
type ReadmitReply struct{ raft.Admission }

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

// lostLogRejoinState is the leader's record of one peer: pending until the configuration is without the peer, then
// done.
type lostLogRejoinState struct {
	nonce     uint64
	done      bool
	admission raft.Admission
}

// ServeReadmit answers once the peer is out of the configuration. RunRound removes it, and then adds it as a
// learner.
func (l *LeaderDuties) ServeReadmit(ctx context.Context, from cluster.PeerID, _ wire.Kind,
	body wire.UndecodedMessage) (wire.Message,
	error) {
	var req ReadmitRequest
	if err := body.DecodeInto(&req); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, readmitTimeout)
	defer cancel()
	tick := time.NewTicker(stage.CheckInterval / 5)
	defer tick.Stop()

	for {
		l.mu.Lock()
		leading := l.leading
		record := l.readmissions[from]
		if leading && (record == nil || record.nonce != req.Nonce) {
			record = &lostLogRejoinState{nonce: req.Nonce}
			l.readmissions[from] = record
			l.Log.Warn("readmitting a peer that has lost its log", "peer", from.Short())
		}

		var admission raft.Admission
		done := leading && record.done
		if done {
			admission = record.admission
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
func (l *LeaderDuties) pendingReadmissions(status raft.Status) (pending []cluster.PeerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, r := range l.readmissions {
		switch {
		case r.done:
		case slices.Contains(status.Voters, id) || slices.Contains(status.Learners, id):
			pending = append(pending, id)
		default:
			r.done = true
			r.admission = raft.Admission{Index: status.Applied, Term: status.Term, Leader: status.Self}
		}
	}
	return pending
}

// withoutPeers returns ids except those in the second list.
func withoutPeers(ids, excluded []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool { return slices.Contains(excluded, id) })
}
