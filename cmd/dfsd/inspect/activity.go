package inspect

import (
	"context"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
)

const (
	sampleInterval = 5 * time.Second
	hourStep       = 30 * time.Second
	dayStep        = 5 * time.Minute
)

// Activity implements admin.ManagedPeer.
func (o *Observer) Activity(_ context.Context, day bool) (admin.Activity, error) {
	return o.activity.report(time.Now(), day), nil
}

// RecordActivity samples this peer's counters until ctx ends.
func (o *Observer) RecordActivity(ctx context.Context) error {
	for range clock.Ticks(ctx, sampleInterval) {
		if !o.Started.Load() {
			continue
		}
		if space := o.spaceStatus(); space != nil {
			o.activity.add(time.Now(), o.readCounters(), *space)
		}
	}
	return nil
}

// activityCounters count bytes and requests.
type activityCounters struct{ read, written, sent, received, operations uint64 }

func (o *Observer) readCounters() activityCounters {
	stats := o.Mounted.Figures()
	counters := activityCounters{read: stats.Read, written: stats.Wrote}
	for _, k := range stats.Kinds {
		counters.operations += k.Count()
	}
	for _, link := range o.Net.TrafficStats() {
		counters.sent += link.Sent
		counters.received += link.Received
	}
	return counters
}

// addDelta adds the growth from prev to now. A counter that has fallen adds nothing.
func (c *activityCounters) addDelta(prev, now activityCounters) {
	c.read += now.read - min(prev.read, now.read)
	c.written += now.written - min(prev.written, now.written)
	c.sent += now.sent - min(prev.sent, now.sent)
	c.received += now.received - min(prev.received, now.received)
	c.operations += now.operations - min(prev.operations, now.operations)
}

// activityHistory remembers the last hour and the last day in two rings of fixed size. The zero value is empty.
type activityHistory struct {
	mu         sync.Mutex
	lastSample time.Time
	last       activityCounters
	hour       [time.Hour / hourStep]activityBucket
	day        [24 * time.Hour / dayStep]activityBucket
}

// activityBucket has the sums of the samples that began in one step of a ring.
type activityBucket struct {
	start   time.Time
	covered time.Duration
	sums    activityCounters
	space   admin.SpaceStatus
}

// bucketAt returns the place in a ring for the step that begins at start. An older step may still be there.
func bucketAt(ring []activityBucket, length time.Duration, start time.Time) *activityBucket {
	return &ring[uint64(start.Unix()/int64(length/time.Second))%uint64(len(ring))]
}

// add takes a sample. A long time since the last one stays a gap: the machine slept, or its clock was set.
func (a *activityHistory) add(now time.Time, c activityCounters, space admin.SpaceStatus) {
	now = now.Round(0) // the monotonic clock stands still while a machine sleeps

	a.mu.Lock()
	defer a.mu.Unlock()
	began := a.lastSample
	prev := a.last
	a.lastSample = now
	a.last = c
	passed := now.Sub(began)
	if passed <= 0 || passed > hourStep {
		return
	}

	for length, ring := range map[time.Duration][]activityBucket{hourStep: a.hour[:], dayStep: a.day[:]} {
		start := began.Truncate(length)
		bucket := bucketAt(ring, length, start)

		// The bucket may still hold a step from the ring's previous round.
		if !bucket.start.Equal(start) {
			*bucket = activityBucket{start: start}
		}
		bucket.covered += passed
		bucket.space = space
		bucket.sums.addDelta(prev, c)
	}
}

// report returns the hour or the day that ends with the step of now.
func (a *activityHistory) report(now time.Time, day bool) admin.Activity {
	length := hourStep
	ring := a.hour[:]
	if day {
		length = dayStep
		ring = a.day[:]
	}

	to := now.Truncate(length).Add(length).UTC()
	doc := admin.Activity{From: to.Add(-length * time.Duration(len(ring))), To: to,
		StepSeconds: int(length / time.Second), Steps: []admin.ActivityStep{}}

	a.mu.Lock()
	defer a.mu.Unlock()
	for start := doc.From; start.Before(to); start = start.Add(length) {
		bucket := bucketAt(ring, length, start)
		if !bucket.start.Equal(start) {
			continue
		}
		mean := func(sum uint64) float64 { return float64(sum) / bucket.covered.Seconds() }
		doc.Steps = append(doc.Steps, admin.ActivityStep{Start: start, Read: mean(bucket.sums.read),
			Written: mean(bucket.sums.written), Sent: mean(bucket.sums.sent), Received: mean(bucket.sums.received),
			Operations: mean(bucket.sums.operations), SpaceStatus: bucket.space})
	}
	return doc
}
