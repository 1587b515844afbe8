package human

import (
	"slices"
	"strings"

	"dfs/net/fault"
)

var (
	onWords  = []string{"on", "yes", "true"}
	offWords = []string{"off", "no", "false", "none"}

	noLimitWords = append([]string{"unlimited", "no limit"}, offWords...)
)

// NormalizeWord returns a keyword as the parsers compare it.
func NormalizeWord(text string) string { return strings.ToLower(strings.TrimSpace(text)) }

// IsOn reports whether a text is on, yes or true.
func IsOn(text string) bool { return slices.Contains(onWords, NormalizeWord(text)) }

// IsOff reports whether a text is off, no, false or none. A value that says how much is kept must not use it: "none"
// may mean "no limit" as well as "keep nothing".
func IsOff(text string) bool { return slices.Contains(offWords, NormalizeWord(text)) }

// IsNoLimit reports whether a text removes a limit: it is "unlimited", "no limit", or a word of IsOff.
func IsNoLimit(text string) bool { return slices.Contains(noLimitWords, NormalizeWord(text)) }

// ParseSwitch reads yes, on, true, y, t or 1, and no, off, false, none, n, f or 0. The error is fault.Invalid.
func ParseSwitch(text string) (bool, error) {
	switch w := NormalizeWord(text); {
	case IsOn(w), w == "y", w == "t", w == "1":
		return true, nil
	case IsOff(w), w == "n", w == "f", w == "0":
		return false, nil
	}
	return false, SwitchError("switch", text)
}

// SwitchError returns the error of ParseSwitch for another operation.
func SwitchError(op, text string) error {
	return fault.New(op, fault.Invalid, "%q: write yes or no, on or off, true or false", text)
}
