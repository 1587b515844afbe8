package human

import (
	"regexp"
	"strings"
	"time"

	"dfs/net/fault"
)

// Moment is the kind of a time in the past: see ParsePast.
var Moment = FlagValueSyntax{name: "moment", valid: validatorOf(func(text string) (time.Time, error) {
	return ParsePast(text, time.Now())
})}

var (
	agoSuffix         = regexp.MustCompile(`(?i)ago\s*$`)
	fractionalSeconds = regexp.MustCompile(`:\d\d[.,]\d`)
)

// ParsePast reads "two hours ago", "2h", "last week", "@1798450205", the last 14:30, Monday or 28 Dec, 28.12.2026, and
// the texts of EndOf. A day, minute or second stands for its last moment, but a time with a zone is exact. The error is
// fault.Invalid.
func ParsePast(text string, now time.Time) (time.Time, error) {
	moment, ok := parseExactTime(text, now)
	if !ok {
		moment, ok = parseCalendarTime(NormalizeWord(text), now)
	}
	switch {
	case strings.Trim(text, " 0123456789") == "" || !ok: // a number may be an hour, or minutes
		return moment, fault.New("time", fault.Invalid, "%q is no time", text)
	case moment.Sub(now) > time.Minute:
		return moment, fault.New("time", fault.Invalid, "%q means %s, which is in the future", text,
			moment.Format(time.DateTime))
	}
	return moment, nil
}

func parseExactTime(text string, now time.Time) (time.Time, bool) {
	word := NormalizeWord(text)
	if word == "now" {
		return now, true
	}

	if seconds, ok := strings.CutPrefix(word, "@"); ok {
		since, err := time.ParseDuration(seconds + "s")
		return time.Unix(0, 0).Add(since), err == nil
	}
	if ago, err := ParseDuration(numberWordToDigits(agoSuffix.ReplaceAllString(text, ""))); err == nil {
		return now.Add(-ago), true
	}

	zones := []string{"Z07:00", "Z0700", " Z07:00", " Z0700"}
	if fractionalSeconds.MatchString(word) {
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

var numberWords = map[string]string{
	"a": "1", "an": "1", "last": "1", "one": "1", "two": "2", "three": "3", "four": "4", "five": "5", "six": "6",
	"seven": "7", "eight": "8", "nine": "9", "ten": "10", "eleven": "11", "twelve": "12", "fifteen": "15",
	"twenty": "20", "thirty": "30", "forty": "40", "fifty": "50", "half a": "0.5", "half an": "0.5",
}

// numberWordToDigits respells the number in a text such as "two hours".
func numberWordToDigits(text string) string {
	words := strings.Fields(text)
	if unit := len(words) - 1; unit > 0 && !strings.ContainsAny(text, "0123456789") {
		if digits, ok := numberWords[NormalizeWord(strings.Join(words[:unit], " "))]; ok {
			return digits + " " + words[unit]
		}
	}
	return text
}
