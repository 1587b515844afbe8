package clock

import (
	"fmt"
	"strings"
	"time"

	"dfs/net/fault"
)

// Day is the length of a day without a change of summer time.
const Day = 24 * time.Hour

// Hours is a part of each day. It may reach into the next day.
type Hours struct {
	From   time.Duration // on the face of the local clock
	Length time.Duration
}

// ParseHours reads a text such as 2-5, 22:30-1 or 0-24.
func ParseHours(text string) (Hours, error) {
	a, b, _ := strings.Cut(strings.ReplaceAll(text, "–", "-"), "-")
	from, okFrom := timeOfDay(a)
	to, okTo := timeOfDay(b)
	if to < from {
		to += Day
	}
	if !okFrom || !okTo || from == to {
		return Hours{}, fault.New("hours", fault.Invalid, "%q: write FROM-TO, such as 2-5, 22:30-1 or 0-24", text)
	}
	return Hours{from % Day, to - from}, nil
}

func timeOfDay(text string) (_ time.Duration, ok bool) {
	if text = strings.TrimSpace(text); !strings.Contains(text, ":") {
		text += ":00"
	}
	if text == "24:00" {
		return Day, true
	}
	t, err := time.Parse("15:04", text)
	return time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute, err == nil
}

// String returns a text such as 22:30-1:00.
func (h Hours) String() string {
	to := (h.From+h.Length-1)%Day + 1
	return fmt.Sprintf("%d:%02d-%d:%02d", h.From/time.Hour, h.From/time.Minute%60, to/time.Hour, to/time.Minute%60)
}

// Around returns when the hours last began, and when they begin next, in the time zone of now.
func (h Hours) Around(now time.Time) (last, next time.Time) {
	year, month, day := now.Date()
	on := func(day int) time.Time {
		return time.Date(year, month, day, 0, 0, int(h.From/time.Second), 0, now.Location())
	}
	day++ // if summer time skips midnight, the next day may begin early
	for on(day).After(now) {
		day--
	}
	return on(day), on(day + 1)
}
