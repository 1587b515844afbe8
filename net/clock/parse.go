package clock

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
)

const day = 24 * time.Hour

var (
	// unitWords matches the units of a duration that people write as words.
	unitWords = regexp.MustCompile(
		`(y)(?:ea)?rs?|(mo)nths?|(w)eeks?|(d)ays?|(h)(?:ou)?rs?|(m)in(?:ute)?s?|(s)ec(?:ond)?s?`)

	// spaceAtUnit matches the spaces before and after a unit.
	spaceAtUnit = regexp.MustCompile(`\s*([a-z]+)\s*`)

	// monthOrMinute matches a unit that people use for both, as in "6M" and "1y6m".
	monthOrMinute = regexp.MustCompile(`([0-9\s]M|(?i:y|yrs?|years?)[0-9\s]+m)($|[0-9\s])`)

	decimalPattern    = regexp.MustCompile(`^\d+(\.\d+)?$`)
	thousandsPattern  = regexp.MustCompile(`^[1-9]\d{0,2}\.\d00$`) // 1.500 is 1.5 here, and 1500 there
	numberUnitPattern = regexp.MustCompile(`([\d.]+)([^\d.]+)`)
)

// longUnits has the units that the standard library lacks.
var longUnits = []struct {
	letters string
	length  time.Duration
}{{"y", 365 * day}, {"mo", 30 * day}, {"w", 7 * day}, {"d", day}}

var unitNames = map[string]string{
	"y":  "year",
	"mo": "month",
	"w":  "week",
	"d":  "day",
	"h":  "hour",
	"m":  "minute",
	"s":  "second",
	"ms": "millisecond",
	"us": "microsecond",
	"µs": "microsecond",
	"μs": "microsecond",
	"ns": "nanosecond",
}

// ParseDuration reads "1.5s", "30m", "24h" and, beyond the standard library, "1y", "6mo", "2w" and "7d" in front of
// them. A month has 30 days, and a year 365. Units may be words or capitals, as in "1 week" and "7D". It may fail with
// fault.Invalid.
func ParseDuration(s string) (time.Duration, error) {
	if monthOrMinute.MatchString(s) {
		return 0, fault.New("duration", fault.Invalid, "%q: write mo for months, or min for minutes", s)
	}

	rest := abbreviate(s)
	sum := time.Duration(0)
	for _, u := range longUnits {
		number, after, found := strings.Cut(rest, u.letters)
		if !found {
			continue
		}
		n, _ := strconv.ParseFloat(number, 64) // infinite if it is too large
		millis := math.Round(n * float64(u.length.Milliseconds()))
		if !decimalPattern.MatchString(number) || thousandsPattern.MatchString(number) || (millis == 0 && n > 0) ||
			millis > float64((math.MaxInt64-sum).Milliseconds()/2) {
			return 0, badDuration(s)
		}
		sum += time.Duration(millis) * time.Millisecond
		if rest = after; rest == "" {
			return sum, nil
		}
	}

	d, err := time.ParseDuration(rest)
	if err != nil || d < 0 || sum+d < 0 {
		return 0, badDuration(s)
	}
	return sum + d, nil
}

// abbreviate turns "2 Days 3 hours" into "2d3h".
func abbreviate(s string) string {
	s = unitWords.ReplaceAllString(strings.ToLower(strings.TrimSpace(s)), "$1$2$3$4$5$6$7")
	return spaceAtUnit.ReplaceAllString(s, "$1")
}

func badDuration(s string) error {
	return fault.New("duration", fault.Invalid, "%q: write 15s, 30m, 24h or 7d", s)
}

// InWords says how ParseDuration understands a text, in the units of that text: "6m" is "6 minutes", and "1y" is
// "1 year (365 days)". It returns other texts unchanged.
func InWords(s string) string {
	d, err := ParseDuration(s)
	if err != nil || d == 0 {
		return s
	}

	pluralize := func(n float64, unit string) string {
		if n != 1 {
			unit += "s"
		}
		return strconv.FormatFloat(n, 'f', -1, 64) + " " + unit
	}

	var words []string
	days := ""
	for _, m := range numberUnitPattern.FindAllStringSubmatch(abbreviate(s), -1) {
		if n, _ := strconv.ParseFloat(m[1], 64); n > 0 {
			words = append(words, pluralize(n, unitNames[m[2]]))
		}
		if m[2] == "y" || m[2] == "mo" {
			days = " (" + pluralize(math.Round(d.Hours()/24*10)/10, "day") + ")"
		}
	}
	return strings.Join(words, " ") + days
}
