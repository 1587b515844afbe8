package driveadmin

import (
	"context"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	KindReceipts    = wire.KindAdmin + 46 // asks a peer for the receipts of its hook
	receiptsTimeout = 3 * time.Second     // time limit for a peer's answer
	receiptsMax     = 64 << 10            // bytes of a message
)

// sentAlertsMessage is the empty question, and the answer.
type sentAlertsMessage struct{ Words []byte }

func (*sentAlertsMessage) Kind() wire.Kind             { return KindReceipts }
func (m *sentAlertsMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *sentAlertsMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *sentAlertsMessage) fields(f *wire.FieldCodec) { wire.CopiedBytes(f, &m.Words, receiptsMax) }

// SentAlertExchange carries receipts between the hooks of the admins' peers.
type SentAlertExchange struct {
	Roster   *roster.Roster
	Net      *peer.Net
	Data     string
	Receipts func(data string) []string // of this peer's hook; may be nil
}

// ServeReceipts answers KindReceipts.
func (a *SentAlertExchange) ServeReceipts(
	context.Context, cluster.PeerID, wire.Kind, wire.UndecodedMessage,
) (wire.Message, error) {
	if a.Receipts == nil {
		return &sentAlertsMessage{}, nil
	}
	return &sentAlertsMessage{[]byte(strings.Join(a.Receipts(a.Data), " "))}, nil
}

// SentAlerts implements admin.AlertHandler. A peer that does not answer has sent nothing.
func (a *SentAlertExchange) SentAlerts(ctx context.Context) (sent admin.SentAlerts, _ error) {
	ctx, cancel := context.WithTimeout(ctx, a.Net.ScaleTimeout(receiptsTimeout))
	defer cancel()

	peers := peersByRank(a.Roster.View())
	replies := make([]*sentAlertsMessage, len(peers))
	var calls sync.WaitGroup
	for i, p := range peers {
		if p.ID == a.Roster.Self || p.Role != cluster.Admin || p.Seen == cluster.Dead {
			continue
		}
		calls.Go(func() {
			var reply sentAlertsMessage
			if a.Net.Call(ctx, p.ID, &sentAlertsMessage{}, &reply) == nil {
				replies[i] = &reply
			}
		})
	}
	calls.Wait()

	answered := 0
	for i, reply := range replies {
		if peers[i].ID == a.Roster.Self {
			sent.Ahead = answered
		}
		if reply != nil {
			answered++
			sent.Receipts = append(sent.Receipts, strings.Fields(string(reply.Words))...)
		}
	}
	return sent, nil
}
