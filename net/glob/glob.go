// Package glob reads users' patterns of names as bash does in a UTF-8 locale. Go's path.Match, which restic also uses,
// silently takes [!0-9] and [[:digit:]] for other sets of characters, and refuses [-_].
package glob

import (
	"path"
	"strings"
	"unicode/utf8"
)

// Match is path.Match for the pattern of a shell.
func Match(pattern, name string) (bool, error) {
	return path.Match(translate(pattern, func(c class) string { return c.membersFor(name) }), name)
}

// FromShell returns the pattern in the syntax of path.Match. A class may take several kilobytes there.
func FromShell(pattern string) string { return translate(pattern, class.members) }

// classWriter returns the text that stands for a class in a set.
type classWriter func(class) string

func translate(pattern string, writeClass classWriter) string {
	if !strings.Contains(pattern, "[") {
		return pattern
	}

	var result strings.Builder
	for pattern != "" {
		token, length := translateSet(pattern, writeClass)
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
func translateSet(pattern string, writeClass classWriter) (set string, length int) {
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
		member, used := translateMember(rest, writeClass)
		set += member
		rest = rest[used:]
	}
	return "", 0
}

// translateMember translates the first class, range or character of the text in a set.
func translateMember(text string, writeClass classWriter) (member string, length int) {
	if strings.HasPrefix(text, "[:") {
		for _, c := range classes {
			if strings.HasPrefix(text, c.name) {
				return writeClass(c), len(c.name)
			}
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
