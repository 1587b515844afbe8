package admin

import "context"

// AlertComparer is a Node that knows which alerts the other peers have sent.
type AlertComparer interface {
	SentAlerts(ctx context.Context) (SentAlerts, error)
}

// SentAlerts lets the hooks of several peers send each event only once to an address that they share.
type SentAlerts struct {
	Ahead    int      `json:"ahead"`    // number of the peers that answer, and have their turn before this one
	Receipts []string `json:"receipts"` // of their hooks and the later ones
}

func (c *control) sentAlerts(ctx context.Context, _ question) (any, error) {
	return optional(c.node, func(n AlertComparer) (SentAlerts, error) { return n.SentAlerts(ctx) })
}

var _ AlertComparer = (*Client)(nil)

func (c *Client) SentAlerts(ctx context.Context) (s SentAlerts, err error) {
	return s, c.ask(ctx, "sent-alerts", question{}, &s)
}
