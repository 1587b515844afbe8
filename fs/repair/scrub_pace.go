package repair

import (
	"context"
	"time"

	"dfs/net/clock"
)

const (
	scrubBursts = int(scrubEvery/clock.Day) - 1 // over which a normal pass is spread; one is left for delays

	scrubSlow  = 1 << 20          // lowest rate, in bytes a second
	scrubFast  = 64 << 20         // rate of a requested pass, and of one that is far behind
	scrubSeek  = 16 << 10         // in a normal pass, a smaller extent counts as so many bytes
	scrubPause = time.Second / 64 // shorter waits are inexact, so they are added up
)

// waits reports whether the pass has to wait for a person or for the next burst.
func (s *Scrubber) waits(st ScrubState) bool { return st.Paused || !st.Fast && !s.Burst.Open() }

// rateOf returns the highest rate of a pass in bytes a second.
func (s *Scrubber) rateOf(st ScrubState) int64 {
	if st.Fast {
		return scrubFast
	}
	spread := func(bytes int64, bursts int) int64 {
		return int64(float64(bytes) / float64(max(1, bursts)) / s.Burst.Hours.Length.Seconds())
	}
	days := int(s.Now().Sub(st.Began) / clock.Day)
	catchUp := min(spread(st.Total-st.Looked, scrubBursts-days), scrubFast)
	return max(scrubSlow, spread(st.Total, scrubBursts), catchUp)
}

// Outlook returns the rate of a running pass in bytes a second, and the time until its end. resumes is zero unless the
// pass waits for the next burst.
func (s *Scrubber) Outlook(st ScrubState) (rate int64, left time.Duration, resumes time.Time) {
	rate = s.rateOf(st)
	left = time.Duration(max(0, st.Total-st.Looked)/rate) * time.Second
	if !st.Fast {
		left = s.Burst.Needs(max(left, time.Nanosecond))
	}
	if s.waits(st) {
		resumes = s.Burst.Next()
	}
	return rate, left, resumes
}

// pace keeps a pass to its rate after it has read n bytes. The time of the reads counts, too.
func (s *Scrubber) pace(ctx context.Context, st ScrubState, n int64) {
	if !st.Fast {
		n = max(n, scrubSeek)
	}
	s.rate.Limit = s.rateOf(st)
	if wait := s.rate.Reserve(s.Now(), n); wait >= scrubPause {
		s.wait(ctx, wait)
	}
}
