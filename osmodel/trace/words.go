package trace

import (
	"slices"
	"strings"
	"unicode"
)

// space separates words by white space. 0 lets each line choose its separator.
const space = ' '

// splitWords returns the words of a line. They are separated by white space, or by sep if it is given.
//
// Without sep, semicolons separate words if the line has any. Commas separate words if the line has no white space, or
// has it only beside commas, as in "P1, 0, 24". Otherwise they are parts of words, as in "P1 0 3,10,2". Words between
// separators may be empty and may contain spaces. Empty words at the end are dropped, because spreadsheets fill up
// short rows. Words may be in double quotes. In a line without separators, quotes belong to the word, unless all words
// have them or the word contains a space.
func splitWords(line string, sep rune) []string {
	bySpace := cutOutsideQuotes(line, space)
	switch {
	case sep == 0 && slices.ContainsFunc(bySpace, func(w string) bool {
		return strings.Contains(withoutQuoted(w), ";")
	}):
		sep = ';'
	case sep == 0 && isCommaSeparated(bySpace):
		sep = ','
	}
	words := bySpace
	unquoteAll := !slices.ContainsFunc(bySpace, func(w string) bool { return !isQuoted(w) })
	if sep != 0 && sep != space {
		words = cutOutsideQuotes(line, sep)
		unquoteAll = true
	}

	for i, w := range words {
		w = strings.TrimSpace(w)
		if isQuoted(w) && (unquoteAll || strings.ContainsFunc(w, unicode.IsSpace)) {
			w = strings.TrimSpace(strings.ReplaceAll(w[1:len(w)-1], `""`, `"`))
		}
		words[i] = w
	}

	for len(words) > 0 && words[len(words)-1] == "" {
		words = words[:len(words)-1]
	}
	if len(words) == 1 && sep != space && strings.ContainsFunc(words[0], unicode.IsSpace) {
		return splitWords(words[0], space) // a spreadsheet has saved a line of text as one cell
	}
	return words
}

// cutOutsideQuotes divides a line at each sep, or at white space of any length, but not within double quotes.
func cutOutsideQuotes(line string, sep rune) []string {
	quoted := false
	isSeparator := func(r rune) bool {
		if r == '"' {
			quoted = !quoted
		}
		return !quoted && (r == sep || (sep == space && unicode.IsSpace(r)))
	}
	if strings.Count(line, `"`)%2 != 0 { // a quote without an end is an ordinary character
		isSeparator = func(r rune) bool { return r == sep || (sep == space && unicode.IsSpace(r)) }
	}

	if sep == space {
		return strings.FieldsFunc(line, isSeparator)
	}
	var words []string
	begin := 0
	for i, r := range line {
		if isSeparator(r) {
			words = append(words, line[begin:i])
			begin = i + len(string(r))
		}
	}
	return append(words, line[begin:])
}

// isCommaSeparated reports whether commas separate the words of a line that was divided at white space.
func isCommaSeparated(words []string) bool {
	if len(words) == 1 {
		return strings.Contains(withoutQuoted(words[0]), ",")
	}
	return slices.ContainsFunc(words, func(w string) bool {
		return strings.HasPrefix(w, ",") || strings.HasSuffix(w, ",")
	})
}

// withoutQuoted returns a word without its quoted parts.
func withoutQuoted(word string) string {
	parts := strings.Split(word, `"`)
	if len(parts)%2 == 0 {
		return word
	}
	var b strings.Builder
	for i := 0; i < len(parts); i += 2 {
		b.WriteString(parts[i])
	}
	return b.String()
}

func isQuoted(word string) bool {
	return len(word) > 1 && strings.HasPrefix(word, `"`) && strings.HasSuffix(word, `"`)
}

// String returns the line in a form that is read as the same words again.
func (l Line) String() string {
	if !slices.ContainsFunc(l.Words, func(w string) bool {
		return w == "" || strings.ContainsAny(w, ",;") || strings.ContainsFunc(w, unicode.IsSpace)
	}) {
		return strings.Join(l.Words, " ")
	}
	words := make([]string, len(l.Words))
	for i, w := range l.Words {
		words[i] = `"` + strings.ReplaceAll(w, `"`, `""`) + `"`
	}
	return strings.Join(words, " ")
}
