package repair

import (
	"context"
	"time"

	"dfs/net/clock"
)

const (
	scrubWindows = int(scrubInterval/clock.Day) - 1 // over which a normal pass is spread; one is left for delays

	scrubRateMin   = 1 << 20          // lowest rate, in bytes a second
	scrubRateFast  = 64 << 20         // rate for each disk of a requested pass, and of one that is far behind
	scrubSeekBytes = 16 << 10         // in a normal pass, a smaller extent counts as this size
	scrubPauseMin  = time.Second / 64 // shorter waits are inexact, so they are added up

	scrubBusyRatio = 4 // on a disk in use, the pause after a read is this multiple of the read's duration
)

// mustWait reports whether the pass has to wait for a person or for the next burst.
func (s *Scrubber) mustWait(st ScrubState) bool {
	return st.Paused || (!st.Fast && st.deferredBytes <= 0 && !s.Window.IsOpen())
}

// rateOf returns the highest rate of a pass in bytes a second.
func (s *Scrubber) rateOf(st ScrubState) int64 {
	fastRate := scrubRateFast * int64(max(1, s.Disks.UsableCount()))
	if st.Fast {
		return fastRate
	}
	rateOverWindows := func(bytes int64, windows int) int64 {
		return int64(float64(bytes) / float64(max(1, windows)) / s.Window.Hours.Length.Seconds())
	}
	days := int(s.Now().Sub(st.Began) / clock.Day)
	catchUp := min(rateOverWindows(st.Total-st.BytesRead, scrubWindows-days), fastRate)
	return max(scrubRateMin, rateOverWindows(st.Total, scrubWindows), catchUp)
}

// Forecast returns the rate of a running pass in bytes a second, and the time until its end. resumes is zero unless the
// pass waits for the next burst.
func (s *Scrubber) Forecast(st ScrubState) (rate int64, left time.Duration, resumes time.Time) {
	rate = s.rateOf(st)
	left = time.Duration(max(0, st.Total-st.BytesRead)/rate) * time.Second
	if !st.Fast {
		left = s.Window.TimeToFinish(max(left, time.Nanosecond))
	}
	if s.mustWait(st) {
		resumes = s.Window.Next()
	}
	return rate, left, resumes
}

// NoteOtherCheck tells the scrub that another check reads the disks now.
func (s *Scrubber) NoteOtherCheck() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastOtherCheck = time.Now()
}

// throttleAfterRead keeps a pass to its rate after it has read n bytes from a disk, and leaves most of the time of a
// disk in use to others.
func (s *Scrubber) throttleAfterRead(ctx context.Context, disk int, n int64, took time.Duration) {
	inUse := s.Disks.InUse(disk)
	inWindow := s.Window.IsOpen()
	s.mu.Lock()
	st := &s.state
	requested := s.requestSignal
	if !st.Fast {
		n = max(n, scrubSeekBytes)
	}

	s.rate.Limit = s.rateOf(*st)
	wait := s.rate.Reserve(s.Now(), n)
	if wait < scrubPauseMin {
		wait = 0
	}

	if inUse || time.Since(s.lastOtherCheck) < time.Second {
		pause := st.pauseAfter(s.Now(), n, took)
		if inWindow && pause >= wait {
			st.deferredBytes += max(0, int64((took+pause).Seconds()*float64(s.rate.Limit))-n)
		}
		wait = max(wait, pause)
	}

	if !inWindow {
		st.deferredBytes -= n
	}
	// Other disks may have read more meanwhile.
	st.deferredBytes = max(0, min(st.deferredBytes, st.bytesBehind(s.Now())))
	s.mu.Unlock()

	if wait > 0 {
		select {
		case <-ctx.Done():
		case <-requested:
		case <-s.After(wait):
		}
	}
}

// bytesBehind returns the bytes that a normal pass has yet to read today.
func (st ScrubState) bytesBehind(now time.Time) int64 {
	days := int64(now.Sub(st.Began)/clock.Day) + 1
	return (st.Total/int64(scrubWindows)+1)*days - st.BytesRead
}

// pauseAfter returns the pause after a read of n bytes from a disk in use. It is shorter if the pass would otherwise
// not end in time, although it reads day and night.
func (st ScrubState) pauseAfter(now time.Time, n int64, took time.Duration) time.Duration {
	left := st.Began.Add(scrubInterval - clock.Day/2).Sub(now)
	allowed := time.Duration(float64(left) * float64(n) / float64(max(1, n, st.Total-st.BytesRead)))
	return max(0, min(scrubBusyRatio*took, allowed-took, scrubIdleWait))
}
