package trace

import (
	"regexp"
	"strings"
)

var (
	// quotedCell matches a cell in double quotes, and the character that ends it.
	quotedCell = regexp.MustCompile(`^( *"(?:[^"]|"")*" *)(?:[,;\t\n]|$)`)

	// dittoMarks matches the text from one lone quote in the last column to the next.
	dittoMarks = regexp.MustCompile(`(?s)^ *" *\n.*[,;\t] *" *$`)
)

// unwrapCells replaces the line breaks in quoted cells with spaces. An empty comment follows the row for each of them,
// so that later lines keep their numbers. Quotes that do not enclose a whole cell are ordinary characters.
func unwrapCells(text string) string {
	if !strings.Contains(text, `"`) {
		return text
	}

	var b strings.Builder
	pendingBreaks := 0
	inComment := false
	for text != "" {
		if m := quotedCell.FindStringSubmatch(text); m != nil && !inComment && !dittoMarks.MatchString(m[1]) {
			b.WriteString(strings.ReplaceAll(m[1], "\n", " "))
			pendingBreaks += strings.Count(m[1], "\n")
			text = text[len(m[1]):]
		}

		end := strings.IndexAny(text, ",;\t\n")
		if end < 0 {
			break
		}

		b.WriteString(text[:end+1])
		if text[end] == '\n' {
			b.WriteString(strings.Repeat("#\n", pendingBreaks))
			pendingBreaks = 0
			inComment = false
		} else if at := strings.IndexByte(text[:end], '#'); at == 0 || (at > 0 && at < end-1) { // not "Process #"
			inComment = true
		}
		text = text[end+1:]
	}
	return b.String() + text
}
