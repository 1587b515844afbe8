// Package glob reads users' patterns of names as a shell does. Go's path.Match, which restic also uses, silently takes
// [!0-9] and [[:digit:]] for other sets of characters.
package glob

import (
	"path"
	"strings"
)

// namedClasses has the classes of POSIX that people use in names, for ASCII.
var namedClasses = strings.NewReplacer(
	"[:alnum:]", "0-9A-Za-z",
	"[:alpha:]", "A-Za-z",
	"[:blank:]", " \t",
	"[:digit:]", "0-9",
	"[:lower:]", "a-z",
	"[:space:]", " \t-\r",
	"[:upper:]", "A-Z",
	"[:xdigit:]", "0-9A-Fa-f",
)

// Match is path.Match for the pattern of a shell.
func Match(pattern, name string) (bool, error) { return path.Match(FromShell(pattern), name) }

// FromShell returns the pattern in the syntax of path.Match.
func FromShell(pattern string) string {
	if !strings.Contains(pattern, "[!") && !strings.Contains(pattern, "[:") {
		return pattern
	}

	var result strings.Builder
	for pattern != "" {
		length := tokenLength(pattern)
		token := pattern[:length]
		pattern = pattern[length:]

		if token[0] == '[' && token != "[!]" {
			if set, negated := strings.CutPrefix(token, "[!"); negated {
				token = "[^" + set
			}
			token = "[" + namedClasses.Replace(token[1:])
		}
		result.WriteString(token)
	}
	return result.String()
}

// tokenLength returns the length of the first set in brackets, escaped byte or plain byte of a pattern.
func tokenLength(pattern string) int {
	if pattern[0] == '\\' {
		return min(2, len(pattern))
	}
	if pattern[0] != '[' {
		return 1
	}

	for i := 1; i < len(pattern); i++ {
		switch {
		case pattern[i] == ']':
			return i + 1
		case pattern[i] == '\\':
			i++
		case strings.HasPrefix(pattern[i:], "[:"):
			if end := strings.Index(pattern[i+2:], ":]"); end >= 0 {
				i += end + 3
			}
		}
	}
	return len(pattern)
}
