package driveadmin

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

// Activity implements admin.ActivityHandler.
func (r *ClusterStatusReporter) Activity(_ context.Context, day bool) (admin.Activity, error) {
	return r.activity.report(time.Now(), day), nil
}

// RecordActivity samples this peer's counters until ctx ends.
func (r *ClusterStatusReporter) RecordActivity(ctx context.Context) error {
	for range clock.Ticks(ctx, sampleInterval) {
		if !r.Started.Load() {
			continue
		}
		if space := r.spaceStatus(); space != nil {
			r.activity.add(time.Now(), r.readCounters(), *space)
		}
	}
	return nil
}

// ioTrafficCounters count bytes and requests.
type ioTrafficCounters struct{ read, written, sent, received, operations uint64 }

func (r *ClusterStatusReporter) readCounters() ioTrafficCounters {
	stats := r.Mounted.RequestStats()
	counters := ioTrafficCounters{read: stats.Read, written: stats.Wrote}
	for _, k := range stats.Kinds {
		counters.operations += k.Count()
	}
	for _, link := range r.Net.TrafficStats() {
		counters.sent += link.Sent
		counters.received += link.Received
	}
	return counters
}

// addDelta adds the growth from prev to now. A counter that has fallen adds nothing.
func (c *ioTrafficCounters) addDelta(prev, now ioTrafficCounters) {
	c.read += now.read - min(prev.read, now.read)
	c.written += now.written - min(prev.written, now.written)
	c.sent += now.sent - min(prev.sent, now.sent)
	c.received += now.received - min(prev.received, now.received)
	c.operations += now.operations - min(prev.operations, now.operations)
}

// ioTrafficHistory remembers the last hour and the last day in two rings of fixed size. The zero value is empty.
type ioTrafficHistory struct {
	mu           sync.Mutex
	lastSample   time.Time
	lastCounters ioTrafficCounters
	hourBuckets  [time.Hour / hourStep]ioTrafficTimeBucket
	dayBuckets   [24 * time.Hour / dayStep]ioTrafficTimeBucket
}

// ioTrafficTimeBucket has the sums of the samples that began in one step of a ring.
type ioTrafficTimeBucket struct {
	start       time.Time
	sampledTime time.Duration
	sums        ioTrafficCounters
	space       admin.SpaceStatus
}

// bucketAt returns the place in a ring for the step that begins at start. An older step may still be there.
func bucketAt(ring []ioTrafficTimeBucket, length time.Duration, start time.Time) *ioTrafficTimeBucket {
	return &ring[uint64(start.Unix()/int64(length/time.Second))%uint64(len(ring))]
}

// add takes a sample. A long time since the last one stays a gap: the machine slept, or its clock was set.
func (h *ioTrafficHistory) add(now time.Time, c ioTrafficCounters, space admin.SpaceStatus) {
	now = now.Round(0) // the monotonic clock stands still while a machine sleeps

	h.mu.Lock()
	defer h.mu.Unlock()
	began := h.lastSample
	prev := h.lastCounters
	h.lastSample = now
	h.lastCounters = c
	elapsed := now.Sub(began)
	if elapsed <= 0 || elapsed > hourStep {
		return
	}

	for length, ring := range map[time.Duration][]ioTrafficTimeBucket{
		hourStep: h.hourBuckets[:],
		dayStep:  h.dayBuckets[:],
	} {
		start := began.Truncate(length)
		bucket := bucketAt(ring, length, start)

		// The bucket may still hold a step from the ring's previous round.
		if !bucket.start.Equal(start) {
			*bucket = ioTrafficTimeBucket{start: start}
		}
		bucket.sampledTime += elapsed
		bucket.space = space
		bucket.sums.addDelta(prev, c)
	}
}

// report returns the hour or the day that ends with the step of now.
func (h *ioTrafficHistory) report(now time.Time, day bool) admin.Activity {
	length := hourStep
	ring := h.hourBuckets[:]
	if day {
		length = dayStep
		ring = h.dayBuckets[:]
	}

	to := now.Truncate(length).Add(length).UTC()
	doc := admin.Activity{
		From:        to.Add(-length * time.Duration(len(ring))),
		To:          to,
		StepSeconds: int(length / time.Second),
		Steps:       []admin.ActivityStep{},
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	for start := doc.From; start.Before(to); start = start.Add(length) {
		bucket := bucketAt(ring, length, start)
		if !bucket.start.Equal(start) {
			continue
		}
		mean := func(sum uint64) float64 { return float64(sum) / bucket.sampledTime.Seconds() }
		doc.Steps = append(doc.Steps, admin.ActivityStep{
			Start:       start,
			Read:        mean(bucket.sums.read),
			Written:     mean(bucket.sums.written),
			Sent:        mean(bucket.sums.sent),
			Received:    mean(bucket.sums.received),
			Operations:  mean(bucket.sums.operations),
			SpaceStatus: bucket.space,
		})
	}
	return doc
}
