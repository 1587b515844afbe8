package member

import (
	"context"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// A machine may have changes that it has confirmed to its programs, but not yet sent to the log. If its role were
// lowered now, the log would refuse these changes. So the machine is first asked to send them. If its new role is
// reader, it also refuses new changes from then on. A machine that does not answer loses its rights all the same.

const (
	KindSendChanges    = wire.KindAdmin + 17
	sendChangesTimeout = 5 * time.Second
	// how long new changes are refused if the role stays after all
	writeHoldTime = sendChangesTimeout + 2*time.Second
)

// flushBeforeDemoteRequest asks a peer to send all changes, and is also the answer.
type flushBeforeDemoteRequest struct{ Hold bool }

func (*flushBeforeDemoteRequest) Kind() wire.Kind             { return KindSendChanges }
func (m *flushBeforeDemoteRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *flushBeforeDemoteRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *flushBeforeDemoteRequest) fields(f *wire.FieldCodec) { wire.Bools(f, &m.Hold) }

// ServeSendChanges answers a request to send all changes.
func (mb *Membership) ServeSendChanges(
	ctx context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	var m flushBeforeDemoteRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	mb.SendChanges(ctx, m.Hold)
	return &m, nil
}

// SendChanges sends all changes. With hold it refuses new ones for writeHoldTime, and without it accepts them again.
func (mb *Membership) SendChanges(ctx context.Context, hold bool) {
	until := time.Duration(0)
	if hold {
		until = clock.Boot() + writeHoldTime
	}
	mb.writesHeldUntil.Store(int64(until))
	if mb.Flush != nil {
		mb.Flush(ctx)
	}
}

// flushBeforeDemotion makes a member send its changes before it gets a role with fewer rights.
func (mb *Membership) flushBeforeDemotion(ctx context.Context, p cluster.Peer, role cluster.Role) {
	if role <= p.Role || p.Seen != cluster.Alive {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sendChangesTimeout)
	defer cancel()
	req := flushBeforeDemoteRequest{Hold: role == cluster.Reader}
	if p.ID == mb.ID.ID() {
		mb.SendChanges(ctx, req.Hold)
		return
	}
	if err := mb.Net.Call(ctx, p.ID, &req, &flushBeforeDemoteRequest{}); err != nil {
		mb.Log.Warn("a peer loses rights before it has sent its changes", "peer", p.Name, "err", err)
	}
}
