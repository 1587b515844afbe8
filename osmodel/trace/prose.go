package trace

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	// fullStop matches a line whose last word has a full stop: the text before that word, the word, and the rest.
	fullStop = regexp.MustCompile(`^([^#]*?)([^\s,;"#]*[^\s,;"#.])\.([\s,;"]*(?:#.*)?)$`)

	// sentText matches a line that ends with the text of a message.
	sentText = regexp.MustCompile(`(?i)\bsend\b.*\D$`)

	conjunction   = regexp.MustCompile(`,?\s+and\s+`)
	groupedDigits = regexp.MustCompile(`\d,\d{3}`)
	arrows        = strings.NewReplacer("->", " ", "→", " ")
)

// WithoutFullStops removes the full stops that end the lines of text. It keeps those of messages, and of names that
// have one in the middle of a line too.
func WithoutFullStops(text string) string {
	lines := strings.Split(text, "\n")
	dottedNames := map[string]bool{}
	for _, line := range lines {
		data, _, _ := strings.Cut(line, "#")
		words := strings.FieldsFunc(data, func(r rune) bool { return strings.ContainsRune(" \t,;\"", r) })
		for _, word := range words[:max(0, len(words)-1)] {
			if name, ok := strings.CutSuffix(word, "."); ok && strings.ContainsFunc(name, unicode.IsLetter) {
				dottedNames[name] = true
			}
		}
	}

	for i, line := range lines {
		if !strings.Contains(line, ".") {
			continue
		}
		if m := fullStop.FindStringSubmatch(line); m != nil && !dottedNames[m[2]] && !sentText.MatchString(m[1]+m[2]) {
			lines[i] = m[1] + m[2] + m[3]
		}
	}
	return strings.Join(lines, "\n")
}

// List describes a list as a sentence has it: "Reference string: (7, 0, and 1)".
type List struct {
	Label *regexp.Regexp // matches the text that may stand before a colon; other labels name other facts
	Item  *regexp.Regexp
}

// Read returns the items of each line, or nil unless text is one such list. Titles without digits may stand above it.
func (list List) Read(text string) []Line {
	texts := strings.Split(text, "\n")
	labelLine := 0
	for i, line := range texts {
		data, comment, _ := strings.Cut(line, "#")
		if groupedDigits.MatchString(data) && strings.Contains(data, ", ") { // "1,200, 300"
			return nil
		}

		if at := strings.IndexAny(data, ":="); at >= 0 && labelLine == 0 {
			if list.Label.MatchString(strings.TrimSpace(data[:at])) {
				data = data[at+1:]
				labelLine = i + 1
			}
		}

		data = strings.Trim(data, " \t()[]{}") // not those within, as in "(a) 7 0 1"
		separator := " "
		if strings.Contains(data, ",") {
			separator = ", "
		}
		texts[i] = conjunction.ReplaceAllString(arrows.Replace(data), separator) + "#" + comment
	}

	lines, _ := Lines(strings.NewReader(strings.Join(texts, "\n"))) // there are none after an error
	for len(lines) > 0 && lines[0].Number != labelLine && list.isTitle(lines[0]) {
		lines = lines[1:]
	}

	if len(lines) == 0 || lines[0].Number < labelLine {
		return nil
	}
	if lines[0].Number == labelLine && len(lines[0].Words) == 1 && len(lines) > 1 { // "Pages: 8" is their number
		return nil
	}
	if slices.ContainsFunc(lines, func(l Line) bool { return list.countNonItems(l) > 0 }) {
		return nil
	}
	return lines
}

func (list List) isTitle(l Line) bool {
	return 2*list.countNonItems(l) > len(l.Words) && !strings.ContainsFunc(l.String(), unicode.IsDigit)
}

// countNonItems counts the words of l that are no items.
func (list List) countNonItems(l Line) int {
	return len(slices.DeleteFunc(slices.Clone(l.Words), list.Item.MatchString))
}
