package member

import (
	"cmp"
	"context"
	"sync"
	"time"

	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/wire"
)

const (
	KindFailure    = wire.KindAdmin + 76 // a peer says why it cannot go on
	failureTimeout = time.Second         // the failed peer waits for the others no longer
)

// failureMessage is the notice, and the answer.
type failureMessage struct{ Reason state.AwayReason }

func (*failureMessage) Kind() wire.Kind             { return KindFailure }
func (m *failureMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *failureMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *failureMessage) fields(f *wire.FieldCodec) { wire.Uint32s(f, &m.Reason) }

// reasonNames has the names of the reasons in a status.
var reasonNames = map[state.AwayReason]string{
	state.Stopped:     admin.AwayStopped,
	state.Asleep:      admin.AwayAsleep,
	state.DiskFailed:  admin.AwayDiskFailed,
	state.DataMissing: admin.AwayDataMissing,
}

// AnnounceFailure tells the others why this peer ends, and is not restarted. It uses no disk.
func (a *AbsenceTracker) AnnounceFailure(ctx context.Context, reason state.AwayReason) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.Net.ScaleTimeout(failureTimeout))
	defer cancel()

	var calls sync.WaitGroup
	for _, p := range a.Roster.View().Peers {
		if p.ID != a.Self && p.Seen != cluster.Dead {
			// A peer that does not hear it learns it from the log.
			calls.Go(func() { _ = a.Net.Call(ctx, p.ID, &failureMessage{reason}, &failureMessage{}) })
		}
	}
	calls.Wait()
}

// ServeFailure answers KindFailure. A peer speaks only for itself.
func (a *AbsenceTracker) ServeFailure(
	_ context.Context, from cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m failureMessage
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	a.notices.Add(from, m.Reason, clock.Boot())
	return &failureMessage{}, nil
}

// WithdrawReason clears the reason of this peer's last absence at a start. Run ends the absence only later, and a crash
// before that must not get the old reason.
func (a *AbsenceTracker) WithdrawReason(ctx context.Context) {
	if absences, err := a.Recorded(); err == nil && absences[a.Self].Reason != state.NoReason {
		a.propose(ctx, []state.ClusterFactOp{absence.ReasonFact(a.Self, state.NoReason)})
	}
}

// awayReason returns the name of the reason for which a member is away, or "" if it is there or has not said why.
func (a *AbsenceTracker) awayReason(p *cluster.Peer, logged state.MemberDowntime) string {
	if p == nil || p.Seen == cluster.Alive {
		return ""
	}
	return reasonNames[cmp.Or(a.notices.Reason(p.ID), logged.Reason)]
}
