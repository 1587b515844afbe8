package human

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	ordinal = regexp.MustCompile(`(\d)(st|nd|rd|th)\b`)

	// Dates with slashes are missing, because countries read them differently.
	dateLayouts = []string{"2006-1-2", "2.1.2006", "2.1.06", "2.1.", "2 Jan", "2. Jan", "Jan 2", "2 January",
		"January 2", "2 Jan 2006", "2. Jan 2006", "Jan 2 2006", "2 January 2006", "January 2 2006"}
)

// wordsMax bounds the search for the time of day among the words.
const wordsMax = 10

// parseCalendarTime reads a day, a time of day and a zone, in any order. It needs one of the first two.
func parseCalendarTime(text string, now time.Time) (time.Time, bool) {
	words := strings.Fields(strings.ReplaceAll(ordinal.ReplaceAllString(text, "$1"), ", ", " "))
	words = slices.DeleteFunc(words, func(w string) bool { return w == "at" || w == "on" })
	zoneIndex := slices.IndexFunc(words, func(w string) bool { return zoneOf(w, now) != nil })
	if zoneIndex >= 0 {
		now = now.In(zoneOf(words[zoneIndex], now))
		words = slices.Delete(words, zoneIndex, zoneIndex+1)
	}
	end, timeOfDay, ok := endOfLatestMatch(words, now)
	last := end.Add(-time.Nanosecond)
	switch {
	case zoneIndex < 0 || timeOfDay == "":
		return last, ok
	case strings.Count(timeOfDay, ":") == 2:
		return last.Truncate(time.Second), ok
	}
	return last.Truncate(time.Minute), ok
}

// zoneOf returns the zone of a word, or nil. Abbreviations are ambiguous, so it knows only the one of now.
func zoneOf(word string, now time.Time) *time.Location {
	if word == "utc" || word == "gmt" {
		return time.UTC
	}
	if name, offset := now.Zone(); word == NormalizeWord(name) {
		return time.FixedZone(name, offset)
	}
	for _, layout := range []string{"-07:00", "-0700"} {
		if t, err := time.ParseInLocation(layout, word, time.UTC); err == nil {
			return t.Location()
		}
	}
	return nil
}

// endOfLatestMatch is EndOf for the last day and time that fit the words. It also returns those of the time of day.
func endOfLatestMatch(words []string, now time.Time) (end time.Time, timeOfDay string, ok bool) {
	if len(words) == 0 || len(words) > wordsMax {
		return end, "", false
	}
	for n := range len(words) {
		for i := len(words) - n; i >= 0; i-- {
			timeOfDay = strings.Join(words[i:i+n], " ")
			if end, ok = EndOf(normalizeDay(slices.Concat(words[:i], words[i+n:]), now)+" "+timeOfDay, now); ok {
				return end, timeOfDay, true
			}
		}
	}
	timeOfDay = strings.Join(words, " ")
	if end, ok = EndOf("today "+timeOfDay, now); !ok || end.Sub(now) > time.Minute {
		end, ok = EndOf("yesterday "+timeOfDay, now)
	}
	return end, timeOfDay, ok
}

// normalizeDay respells a date, or a weekday before today, for EndOf. It returns "?" for several words that are
// neither.
func normalizeDay(words []string, now time.Time) string {
	text := strings.Join(words, " ")
	if day, ok := parseLatestDate(text, now); ok {
		return day.Format(time.DateOnly)
	}
	if day, ok := parseLatestDate(strings.Join(words[1:], " "), now); ok && namesWeekday(words[0], day) {
		return day.Format(time.DateOnly)
	}
	for back := 1; back <= 7; back++ {
		if day := now.AddDate(0, 0, -back); namesWeekday(strings.TrimPrefix(text, "last "), day) {
			return day.Format(time.DateOnly)
		}
	}
	if len(words) > 1 {
		return "?"
	}
	return text
}

func namesWeekday(word string, day time.Time) bool {
	name := NormalizeWord(day.Weekday().String())
	return word == name || word == name[:3]
}

// parseLatestDate reads a date. Without a year, it is the last such day up to today.
func parseLatestDate(text string, now time.Time) (time.Time, bool) {
	for _, layout := range dateLayouts {
		date, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.UTC)
		for year := now.Year(); date.Year() == 0; year-- {
			if day := date.AddDate(year, 0, 0); day.Day() == date.Day() && !day.After(today) {
				return day, true
			}
		}
		return date, true
	}
	return time.Time{}, false
}
