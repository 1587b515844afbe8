package human

import (
	"regexp"
	"strings"
	"time"

	"dfs/net/fault"
)

// Moment is the kind of a time in the past: see ParsePast.
var Moment = Kind{name: "moment", valid: parses(func(text string) (time.Time, error) {
	return ParsePast(text, time.Now())
})}

var (
	article  = regexp.MustCompile(`(?i)^\s*(an?|one)\s+`)
	endsAgo  = regexp.MustCompile(`(?i)ago\s*$`)
	fraction = regexp.MustCompile(`:\d\d[.,]\d`)
)

// ParsePast reads "10 minutes ago", "2h", "@1798450205", a time with a zone, the last 14:30 or Monday, and the texts of
// EndOf. A day, minute or second stands for its last moment. The error is fault.Invalid.
func ParsePast(text string, now time.Time) (time.Time, error) {
	at, ok := exactTime(text, now)
	if !ok {
		at, ok = endOfLast(Word(text), now)
		at = at.Add(-time.Nanosecond)
	}
	switch {
	case strings.Trim(text, " 0123456789") == "" || !ok: // a number may be an hour, or minutes
		return at, fault.New("time", fault.Invalid, "%q is no time", text)
	case at.Sub(now) > time.Minute:
		return at, fault.New("time", fault.Invalid, "%q means %s, which is in the future", text,
			at.Format(time.DateTime))
	}
	return at, nil
}

func exactTime(text string, now time.Time) (time.Time, bool) {
	word := Word(text)
	if word == "now" {
		return now, true
	}
	if seconds, is := strings.CutPrefix(word, "@"); is {
		since, err := time.ParseDuration(seconds + "s")
		return time.Unix(0, 0).Add(since), err == nil
	}
	if ago, err := ParseDuration(article.ReplaceAllString(endsAgo.ReplaceAllString(text, ""), "1")); err == nil {
		return now.Add(-ago), true
	}
	zones := []string{"Z07:00", "Z0700", " Z07:00", " Z0700"}
	if fraction.MatchString(word) {
		zones = append(zones, "")
	}
	stamp := strings.NewReplacer("utc", "Z", "z", "Z", "t", " ").Replace(word)
	for _, zone := range zones {
		for _, layout := range []string{time.DateTime, "2006-01-02 15:04"} {
			if at, err := time.ParseInLocation(layout+zone, stamp, now.Location()); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

// endOfLast is EndOf, also for the last weekday before today and for the last time of day.
func endOfLast(word string, now time.Time) (time.Time, bool) {
	for back := 1; back <= 7; back++ {
		day := now.AddDate(0, 0, -back)
		if rest, is := strings.CutPrefix(strings.TrimPrefix(word, "last "), Word(day.Weekday().String())); is {
			word = day.Format(time.DateOnly) + rest
		}
	}
	if end, ok := EndOf(word, now); ok {
		return end, true
	}
	if end, ok := EndOf("today "+word, now); ok && end.Sub(now) <= time.Minute {
		return end, true
	}
	return EndOf("yesterday "+word, now)
}
