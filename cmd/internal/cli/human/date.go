package human

import (
	"regexp"
	"slices"
	"time"
)

var dayAndTime = regexp.MustCompile(`^([a-z]+|[\d-]+)(?:(?:\s+at\s+|\s+|t)(.+))?$`)

// EndOf returns the first moment after the day, minute or second that a text names, in the zone of now. The text is
// yesterday, today, tomorrow or 2026-12-28, and a time of day may follow.
func EndOf(text string, now time.Time) (end time.Time, ok bool) {
	m := dayAndTime.FindStringSubmatch(NormalizeWord(text))
	if m == nil {
		return end, false
	}
	day, err := time.Parse("2006-1-2", m[1])
	if i := slices.Index([]string{"yesterday", "today", "tomorrow"}, m[1]); i >= 0 {
		day = time.Date(now.Year(), now.Month(), now.Day()+i-1, 0, 0, 0, 0, time.UTC)
	} else if err != nil {
		return end, false
	}
	at := func(hour, minute, second int) time.Time {
		return time.Date(day.Year(), day.Month(), day.Day(), hour, minute, second, 0, now.Location())
	}
	if slices.Contains([]string{"", "midnight", "24", "24:00"}, m[2]) {
		return at(24, 0, 0), true
	}
	if t, err := time.Parse(time.TimeOnly, m[2]); err == nil {
		return at(t.Clock()).Add(time.Second), true
	}
	t, err := ParseTimeOfDay(m[2])
	return at(0, int(t.Minutes()), 0).Add(time.Minute), err == nil
}
