package clock

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
)

// Day is the length of a day without a change of summer time.
const Day = 24 * time.Hour

// DailyWindow is a part of each day. It may reach into the next day.
type DailyWindow struct {
	From   time.Duration // on the face of the local clock
	Length time.Duration
}

var (
	timeOfDayPattern = regexp.MustCompile(`^(\d\d?)(?:[:.](\d\d))?\p{Zs}*(?:([ap])\.?m\.?)?$`)
	amPmPattern      = regexp.MustCompile(`(?i)[ap]\.?m|noon|midnight`)
	rangeSeparator   = regexp.MustCompile(`(?i)[-–—]| to `)
)

// ParseTimeOfDay reads 03:00, 23, 3am, 11:30 PM, noon or midnight as a time on the face of the clock, less than Day.
// The error is fault.Invalid.
func ParseTimeOfDay(text string) (time.Duration, error) {
	t, ok := sinceMidnight(text)
	if !ok {
		return 0, fault.New("time of day", fault.Invalid, "%q: write 03:00, 23:30, 3am or 11:30pm", text)
	}
	return t % Day, nil
}

// sinceMidnight is ParseTimeOfDay, but 24:00 is Day.
func sinceMidnight(text string) (_ time.Duration, ok bool) {
	text = strings.ToLower(strings.TrimSpace(text))
	switch text {
	case "midnight":
		return 0, true
	case "noon":
		return Day / 2, true
	}

	m := timeOfDayPattern.FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}

	hour, _ := strconv.Atoi(m[1])
	minute, _ := strconv.Atoi(m[2]) // 0 if there is none
	if half := m[3]; half != "" {
		if hour < 1 || hour > 12 {
			return 0, false
		}
		hour %= 12
		if half == "p" {
			hour += 12
		}
	}

	t := time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute
	return t, minute < 60 && t <= Day
}

// TimeOfDayText is the inverse of ParseTimeOfDay, as in 03:00.
func TimeOfDayText(t time.Duration) string {
	return fmt.Sprintf("%02d:%02d", t/time.Hour, t/time.Minute%60)
}

// ParseHours reads two times of day, such as 2-5, 22:30-1, 11pm to 5am or 0-24. The error is fault.Invalid.
func ParseHours(text string) (DailyWindow, error) {
	ends := append(rangeSeparator.Split(text, 2), "")
	from, okFrom := sinceMidnight(ends[0])
	to, okTo := sinceMidnight(ends[1])

	// An end before the start belongs to the next day.
	if to < from {
		to += Day
	}
	switch {
	case !okFrom || !okTo || from == to:
		return DailyWindow{}, fault.New("hours", fault.Invalid, "%q: write FROM-TO, such as 2-5, 11pm-5am or 0-24",
			text)
	case to-from > Day/2 && amPmPattern.MatchString(ends[0]) != amPmPattern.MatchString(ends[1]): // as in 1-5pm
		return DailyWindow{}, fault.New("hours", fault.Invalid, "%q is ambiguous: write am or pm after both times",
			text)
	}
	return DailyWindow{from % Day, to - from}, nil
}

// String returns a text such as 22:30-1:00.
func (w DailyWindow) String() string {
	to := (w.From+w.Length-1)%Day + 1
	return fmt.Sprintf("%d:%02d-%d:%02d", w.From/time.Hour, w.From/time.Minute%60, to/time.Hour, to/time.Minute%60)
}

// Around returns when the hours last began, and when they begin next, in the time zone of now.
func (w DailyWindow) Around(now time.Time) (last, next time.Time) {
	year, month, day := now.Date()
	startOn := func(day int) time.Time {
		return time.Date(year, month, day, 0, 0, int(w.From/time.Second), 0, now.Location())
	}
	day++ // if summer time skips midnight, the next day may begin early
	for startOn(day).After(now) {
		day--
	}
	return startOn(day), startOn(day + 1)
}
