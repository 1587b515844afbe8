package exercises

import (
	"regexp"
	"strings"
)

// Flag is a flag in a comment "# flags:" of a trace.
type Flag struct {
	Line  int    // from 1
	Name  string // in lower case, without dashes in front; "" if Value follows no flag
	Value string // "" if the comment gives none, as for a switch
}

// flagsComment matches a line with flags, also one that a spreadsheet has put in quotes. The lab's page has the same
// pattern.
var flagsComment = regexp.MustCompile(`(?i)^[\s\p{Zs}]*"?#+[\s\p{Zs}]*flags[\s\p{Zs}]*:([^#]*)`)

// Flags returns the flags in the comments of a trace, in their order. The text is that of trace.Text.
func Flags(text string) (flags []Flag) {
	number := 0
	for line := range strings.Lines(text) {
		number++
		if m := flagsComment.FindStringSubmatch(line); m != nil {
			flags = append(flags, parseFlags(number, m[1])...)
		}
	}
	return flags
}

// parseFlags reads the flags of one comment. A value extends to the next flag, as in "--holes 100, 500".
func parseFlags(line int, comment string) (flags []Flag) {
	const padding = ` ,;"'=` // quotes, and the empty cells of a spreadsheet's row

	for word := range strings.FieldsSeq(comment) {
		if flag, ok := strings.CutPrefix(strings.TrimLeft(word, padding), "--"); ok {
			name, value, _ := strings.Cut(flag, "=")
			flags = append(flags, Flag{line, strings.ToLower(strings.TrimRight(name, padding)), value})
			continue
		}
		if len(flags) == 0 {
			if strings.Trim(word, padding) == "" {
				continue
			}
			flags = append(flags, Flag{Line: line})
		}
		flags[len(flags)-1].Value += " " + word
	}

	for i := range flags {
		flags[i].Value = strings.Trim(flags[i].Value, padding)
	}
	return flags
}

// WithoutFlags returns a trace without its comments "# flags:".
func WithoutFlags(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !flagsComment.MatchString(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}
