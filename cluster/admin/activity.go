package admin

import (
	"context"
	"time"
)

// Activity is the output of `dfsctl activity`: the time from From to To, in steps of equal length.
type Activity struct {
	Schema      int            `json:"schema"`
	From        time.Time      `json:"from"`
	To          time.Time      `json:"to"`
	StepSeconds int            `json:"step_seconds"`
	Steps       []ActivityStep `json:"steps"` // the oldest first; those in which the peer did not run are left out
}

// ActivityStep has the means for each second of one step, and the space at its end.
type ActivityStep struct {
	Start      time.Time `json:"start"`
	Read       float64   `json:"read_bytes_per_second"` // by programs on this peer
	Written    float64   `json:"written_bytes_per_second"`
	Sent       float64   `json:"sent_bytes_per_second"` // to other peers
	Received   float64   `json:"received_bytes_per_second"`
	Operations float64   `json:"operations_per_second"` // requests that this peer's mount has answered
	SpaceStatus
}

const lastDay = "day" // the text of a question for the last day

// ActivityHandler reports the load of this peer.
type ActivityHandler interface {
	// Activity returns how busy the peer was in the last hour, or the last day.
	Activity(ctx context.Context, day bool) (Activity, error)
}

var activityVerb = registerVerb(verbSpec[ActivityHandler, Activity]{
	name:   "activity",
	access: everybody,
	answer: func(h ActivityHandler, r verbCall) (Activity, error) { return h.Activity(r.ctx, r.Text == lastDay) },
})

func (c *Client) Activity(ctx context.Context, day bool) (Activity, error) {
	var req verbArgs
	if day {
		req.Text = lastDay
	}
	return activityVerb.call(ctx, c, req)
}
