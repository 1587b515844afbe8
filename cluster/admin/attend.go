package admin

import "context"

// Attender is a Node whose state may lag while it rests.
type Attender interface {
	// Attend brings the state up to date, and keeps it so until end is called.
	Attend(ctx context.Context) (end func())
}

// attend calls Attend before a question is answered. Some verbs need no new state of the files. `dfsd up` asks two of
// them all the time, and the others must also work without the cluster.
func (c *control) attend(ctx context.Context, verb string, q question) (end func()) {
	a, ok := c.node.(Attender)
	passive := verb == "watch" && q.Watch != nil && q.Watch.Passive
	if !ok || passive || verb == "events" || verb == "backup" || verb == "stop" || verb == "unmount" {
		return func() {}
	}
	return a.Attend(ctx)
}
