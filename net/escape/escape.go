// Package escape makes file names and other untrusted text safe to print.
//
// Callers choose the safe characters, because their needs differ: text that enters the log must not depend on the
// compiler's Unicode tables (see package frozen), and names for people keep more characters than names in reports.
package escape

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Replace replaces unsafe characters and invalid UTF-8 with U+FFFD.
func Replace(text string, isSafe func(rune) bool) string {
	return strings.Map(func(r rune) rune {
		if isSafe(r) {
			return r
		}
		return utf8.RuneError
	}, text)
}

// Quote returns text as a Go string literal if it has unsafe characters or invalid UTF-8, and unchanged otherwise.
func Quote(text string, isSafe func(rune) bool) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !isSafe(r) }) {
		return text
	}
	return strconv.Quote(text)
}
