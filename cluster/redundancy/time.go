package redundancy

import "time"

// epoch is the beginning of virtual time. It is not zero, because zero means "never" in some facts.
var epoch = time.Unix(1, 0)

func (w *simulation) time() time.Time { return epoch.Add(w.now) }

// schedule schedules an event.
func (w *simulation) schedule(t time.Duration, do func()) { w.queue.Add(max(t, w.now), do) }
