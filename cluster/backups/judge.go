package backups

import (
	"fmt"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/state"
)

const (
	retryMin = time.Minute // pause after the first failure; it doubles with each further one
	retryMax = time.Hour
	// clockSkewMax is how far a recorded time may be in the future. A later one came from a wrong clock, and must not
	// put off backups until then.
	clockSkewMax = 10 * time.Minute
)

// plausibleTime returns a recorded time, or the year 1970 if it is far in the future.
func plausibleTime(ns int64, now time.Time) time.Time {
	if t := time.Unix(0, ns); t.Sub(now) <= clockSkewMax {
		return t.UTC()
	}
	return time.Unix(0, 0).UTC()
}

// nextRun returns when a schedule wants its next run, which is now if it has missed one.
func nextRun(b state.Backup, timeOfDay string, now time.Time) time.Time {
	interval := time.Duration(b.Every)
	next := nextDueAfter(plausibleTime(b.Good, now).In(now.Location()), interval, timeOfDay).UTC()
	if b.Failures > 0 {
		next = plausibleTime(b.Failed, now).Add(min(retryMin<<min(b.Failures-1, 16), retryMax, interval))
	}
	if (b.Good == 0 && b.Failures == 0) || next.Before(now) {
		return now.UTC()
	}
	return next
}

// isOverdue reports whether a schedule should have completed a newer run. It needs no news from the peer that makes the
// backup. The grace allows for a run that begins late, and takes twice as long as the last one.
func isOverdue(b state.Backup, now time.Time) bool {
	interval := time.Duration(b.Every)
	age := min(now.Sub(plausibleTime(b.Good, now)), now.Sub(plausibleTime(b.Since, now)))
	return interval > 0 && age-interval > interval/4+2*time.Duration(b.Took)+retryMin
}

// statusOf returns the status of a backup that the named peer makes.
func statusOf(b state.Backup, rules admin.BackupRules, peer string, now time.Time) admin.BackupStatus {
	status := admin.BackupStatus{
		ID:           idText(b.ID),
		Peer:         peer,
		State:        admin.BackupNone,
		EverySeconds: time.Duration(b.Every).Seconds(),
		Failures:     int(b.Failures),
		Cause:        b.Cause,
	}
	if good := plausibleTime(b.Good, now); good.UnixNano() != 0 {
		status.State = admin.BackupGood
		status.LastGood = &good
		status.AgeSeconds = new(max(0, now.Sub(good).Seconds()))
	}
	if b.Failures > 0 {
		status.State = admin.BackupFailed
		status.FailedAt = new(time.Unix(0, b.Failed).UTC())
	}
	if b.Every > 0 {
		status.Next = new(nextRun(b, rules.At, now))
		status.BackupRules = rules
	}
	if isOverdue(b, now) {
		status.State = admin.BackupOverdue
	}
	return status
}

// DescribeLastGood tells people the age of the last good run.
func DescribeLastGood(s admin.BackupStatus) string {
	if s.AgeSeconds == nil {
		return "there is no good one yet"
	}
	return fmt.Sprintf("the last good one is %s old", FormatAge(*s.AgeSeconds))
}

// FormatAge formats a time for people, with at most two units: "45s", "3h20m", "2d4h".
func FormatAge(seconds float64) string {
	n := int64(seconds)
	units := []struct {
		name    string
		seconds int64
	}{{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}}
	for i, u := range units[:3] {
		if n < u.seconds {
			continue
		}
		text := fmt.Sprint(n/u.seconds, u.name)
		small := units[i+1]
		if rest := n % u.seconds / small.seconds; rest > 0 {
			text += fmt.Sprint(rest, small.name)
		}
		return text
	}
	return fmt.Sprint(n, "s")
}
