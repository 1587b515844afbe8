package clock

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
)

// unitWords matches the units of a duration that people write as words.
var unitWords = regexp.MustCompile(`(?:(w)eeks?|(d)ays?|(h)(?:ou)?rs?|(m)in(?:ute)?s?|(s)ec(?:ond)?s?)`)

// spaceAtUnit matches the spaces before and after a unit.
var spaceAtUnit = regexp.MustCompile(`\s*([a-z]+)\s*`)

// monthOrMinute matches a unit that people use for both.
var monthOrMinute = regexp.MustCompile(`[0-9\s]M($|[0-9\s])`)

// ParseDuration reads "1.5s", "30m", "24h" and, beyond the standard library, "7d" and "2w" in front of them. Units may
// be words or capitals, as in "1 week" and "7D". It may fail with fault.Invalid.
func ParseDuration(s string) (time.Duration, error) {
	if monthOrMinute.MatchString(s) {
		return 0, badDuration(s)
	}
	rest := unitWords.ReplaceAllString(strings.ToLower(strings.TrimSpace(s)), "$1$2$3$4$5")
	rest, sum := spaceAtUnit.ReplaceAllString(rest, "$1"), time.Duration(0)
	for _, u := range []struct {
		letter string
		length time.Duration
	}{{"w", 7 * 24 * time.Hour}, {"d", 24 * time.Hour}} {
		number, after, found := strings.Cut(rest, u.letter)
		if !found {
			continue
		}
		n, err := strconv.ParseUint(number, 10, 31)
		if err != nil || time.Duration(n) > math.MaxInt64/2/u.length {
			return 0, badDuration(s)
		}
		sum += time.Duration(n) * u.length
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

func badDuration(s string) error {
	return fault.New("duration", fault.Invalid, "%q: write 15s, 30m, 24h or 7d", s)
}
