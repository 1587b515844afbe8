package admin

import "context"

// SentAlerts lets the hooks of several peers send each event only once to an address that they share.
type SentAlerts struct {
	Ahead    int      `json:"ahead"`    // number of the peers that answer, and have their turn before this one
	Receipts []string `json:"receipts"` // of their hooks and the later ones
}

var sentAlertsVerb = registerVerb(verbSpec[SentAlerts]{
	name:   "sent-alerts",
	answer: withoutArgs(ManagedPeer.SentAlerts),
})

func (c *Client) SentAlerts(ctx context.Context) (SentAlerts, error) {
	return sentAlertsVerb.call(ctx, c, verbArgs{})
}
