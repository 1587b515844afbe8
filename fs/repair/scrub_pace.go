package repair

import (
	"context"
	"time"

	"dfs/net/clock"
)

const (
	scrubWindows = int(scrubInterval/clock.Day) - 1 // daily windows per scheduled pass; one is spare

	scrubRateMin   = 1 << 20          // minimum rate in bytes/s
	scrubRateFast  = 64 << 20         // bytes/s per disk for a fast pass, or one that is far behind
	scrubSeekBytes = 16 << 10         // minimum cost of a read in a scheduled pass, to cover the seek
	scrubPauseMin  = time.Second / 64 // shorter sleeps are imprecise, so they accumulate

	scrubBusyRatio = 4 // on a busy disk, pause for this multiple of each read's duration
)

// mustWait reports whether the pass is paused, or must wait for the next maintenance window.
func (s *Scrubber) mustWait(st ScrubState) bool {
	return st.Paused || (!st.Fast && st.deferredBytes <= 0 && !s.Window.IsOpen())
}

// rateOf returns the rate limit of a pass in bytes/s.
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

// Forecast returns the rate of a running pass in bytes/s, and its remaining time. resumes is the start of the next
// maintenance window if the pass is waiting, and otherwise zero.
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

// NoteOtherCheck makes the scrub treat all disks as busy for a second, because another check is reading them.
func (s *Scrubber) NoteOtherCheck() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastOtherCheck = time.Now()
}

// throttleAfterRead sleeps after a read of n bytes, to enforce the rate limit and to leave most of a busy disk's time
// to other I/O.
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
	// Reads on other disks may have made up for the deficit.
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

// bytesBehind returns the bytes that a scheduled pass must still read today to stay on schedule.
func (st ScrubState) bytesBehind(now time.Time) int64 {
	days := int64(now.Sub(st.Began)/clock.Day) + 1
	return (st.Total/int64(scrubWindows)+1)*days - st.BytesRead
}

// pauseAfter returns the pause after a read of n bytes from a busy disk. It shortens the pause if the pass would
// otherwise miss its deadline even when reading around the clock.
func (st ScrubState) pauseAfter(now time.Time, n int64, took time.Duration) time.Duration {
	left := st.Began.Add(scrubInterval - clock.Day/2).Sub(now)
	allowed := time.Duration(float64(left) * float64(n) / float64(max(1, n, st.Total-st.BytesRead)))
	return max(0, min(scrubBusyRatio*took, allowed-took, scrubIdleWait))
}
