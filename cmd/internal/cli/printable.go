package cli

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"dfs/net/escape"
)

// Printable returns the name of a file in a form that is safe to print. Names that are not UTF-8, or have unprintable
// characters, which can control terminals, are quoted. Spaces of all widths stay, and so do the joiners within emoji
// and Persian words.
func Printable(name string) string {
	return escape.Quote(name, func(r rune) bool { return unicode.IsGraphic(r) || unicode.Is(unicode.Join_Control, r) })
}

// textWord matches a word without the punctuation after it.
var textWord = regexp.MustCompile(`[^ \t\n]*[^ \t\n:,;]`)

// PrintableText quotes the words of a text that could control a terminal. It covers names within sentences from
// daemons and libraries. Tabs and line breaks stay, so a name that is known as such still needs Printable.
func PrintableText(text string) string {
	isHarmless := func(s string) bool {
		return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
			return (unicode.IsControl(r) && r != '\t' && r != '\n') || unicode.Is(unicode.Bidi_Control, r)
		})
	}
	if isHarmless(text) {
		return text
	}
	return textWord.ReplaceAllStringFunc(strings.ReplaceAll(text, "\r\n", "\n"), func(word string) string {
		if isHarmless(word) {
			return word
		}
		return strconv.Quote(word)
	})
}

// quoteMultilineNames quotes those names of the paths in args that have tabs or line breaks, wherever text repeats
// them.
func quoteMultilineNames(text string, args []string) string {
	for _, arg := range args {
		for name := range strings.SplitSeq(arg, "/") {
			if strings.ContainsAny(name, "\t\n") && strings.TrimSpace(name) != "" {
				text = strings.ReplaceAll(text, name, strconv.Quote(name))
			}
		}
	}
	return text
}
