// Package glob reads users' patterns of names as a shell does. Go's path.Match, which restic also uses, silently takes
// [!0-9] and [[:digit:]] for other sets of characters.
package glob

import (
	"path"
	"strings"
	"unicode/utf8"
)

// namedClasses has the classes of POSIX, for ASCII.
var namedClasses = map[string]string{
	"[:alnum:]":  "0-9A-Za-z",
	"[:alpha:]":  "A-Za-z",
	"[:blank:]":  " \t",
	"[:cntrl:]":  "\x01-\x1f\x7f",
	"[:digit:]":  "0-9",
	"[:graph:]":  "!-~",
	"[:lower:]":  "a-z",
	"[:print:]":  " -~",
	"[:punct:]":  "!-.:-@[-`{-~",
	"[:space:]":  " \t-\r",
	"[:upper:]":  "A-Z",
	"[:xdigit:]": "0-9A-Fa-f",
}

// Match is path.Match for the pattern of a shell.
func Match(pattern, name string) (bool, error) { return path.Match(FromShell(pattern), name) }

// FromShell returns the pattern in the syntax of path.Match.
func FromShell(pattern string) string {
	if !strings.Contains(pattern, "[!") && !strings.Contains(pattern, "[:") {
		return pattern
	}

	var result strings.Builder
	for pattern != "" {
		token, length := translateSet(pattern)
		if length == 0 {
			length = charLength(pattern)
			token = pattern[:length]
		}
		result.WriteString(token)
		pattern = pattern[length:]
	}
	return result.String()
}

// translateSet translates the set in brackets with which a pattern begins. The length is that of the original, or 0 if
// there is no closed set.
func translateSet(pattern string) (set string, length int) {
	rest, isSet := strings.CutPrefix(pattern, "[")
	if !isSet {
		return "", 0
	}

	set = "["
	if strings.HasPrefix(rest, "!") || strings.HasPrefix(rest, "^") {
		set = "[^"
		rest = rest[1:]
	}

	for isFirst := true; rest != ""; isFirst = false {
		if rest[0] == ']' && !isFirst {
			return set + "]", len(pattern) - len(rest) + 1
		}
		member, used := translateMember(rest)
		set += member
		rest = rest[used:]
	}
	return "", 0
}

// translateMember translates the first class, range or character of the text in a set.
func translateMember(text string) (member string, length int) {
	if end := strings.Index(text, ":]"); end >= 0 {
		if ranges, isClass := namedClasses[text[:end+2]]; isClass {
			return ranges, end + 2
		}
	}

	length = charLength(text)
	member = escapeInSet(text[:length])
	if last, isRange := strings.CutPrefix(text[length:], "-"); isRange && last != "" && last[0] != ']' {
		last = last[:charLength(last)]
		return member + "-" + escapeInSet(last), length + 1 + len(last)
	}
	return member, length
}

// escapeInSet escapes the characters that a shell takes literally at the edges of a set.
func escapeInSet(char string) string {
	if char == "-" || char == "]" {
		return `\` + char
	}
	return char
}

// charLength returns the bytes of the first character of a text, with its backslash if it has one.
func charLength(text string) int {
	rest := strings.TrimPrefix(text, `\`)
	_, size := utf8.DecodeRuneInString(rest)
	return len(text) - len(rest) + size
}
