package admin

import "context"

// SentAlerts lets the hooks of several peers send each event only once to an address that they share.
type SentAlerts struct {
	Ahead    int      `json:"ahead"`    // number of the peers that answer, and have their turn before this one
	Receipts []string `json:"receipts"` // of their hooks and the later ones
}

// AlertHandler lets the peers avoid duplicate alerts.
type AlertHandler interface {
	// SentAlerts returns the alerts that the other peers have sent.
	SentAlerts(ctx context.Context) (SentAlerts, error)
}

var sentAlertsVerb = registerVerb(verbSpec[AlertHandler, SentAlerts]{
	name:   "sent-alerts",
	answer: withoutArgs(AlertHandler.SentAlerts),
})

func (c *Client) SentAlerts(ctx context.Context) (SentAlerts, error) {
	return sentAlertsVerb.call(ctx, c, verbArgs{})
}
