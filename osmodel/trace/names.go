package trace

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

var (
	// fillerWords do not change the meaning of a name: "Time of arrival in ms" is "arrival".
	fillerWords = strings.Fields(
		"time of in the no nr num number value ms msec s sec seconds ticks units cycles kb mb gb")

	// ignoredColumns are usual columns that a simulator ignores unless its Form names them.
	ignoredColumns = strings.Fields(
		`class color colour comment comments completion core cores cost count ct date deadline
		description end exit fault finish frame frames group hit index io mem memory note notes owner period quantum
		queue remaining remark remarks response result room row rt score size state status step tat time turnaround type
		user waiting weight wt year`)

	// titleWords tell a title, such as "Process burst times", from a header whose names are separated by spaces.
	titleWords = strings.Fields(`and assignment data example exercise for graph homework list order problem replacement
		scheduling sequence table times trace with`)

	brackets      = regexp.MustCompile(`\(.*?\)|\[.*?\]`)
	wordPattern   = regexp.MustCompile(`\p{Lu}+\p{Ll}*|[\p{Ll}\p{Lo}\p{M}]+|\d+`)
	numberPattern = regexp.MustCompile(`^[+-]?\d[\d.,eE+ ]*$`)
)

// nameWords returns the words of a name in lower case, without a unit in brackets. A capital letter begins a word, as
// in "ArrivalTime".
func nameWords(name string) []string {
	words := wordPattern.FindAllString(brackets.ReplaceAllString(name, " "), -1)
	for i, w := range words {
		words[i] = strings.ToLower(w)
	}
	return words
}

// nameKey is the same for all spellings of a name.
func nameKey(name string) string {
	words := nameWords(name)
	whole := strings.Join(words, "")
	k := strings.Join(slices.DeleteFunc(words, func(w string) bool { return slices.Contains(fillerWords, w) }), "")
	if k == "" || k == "time" {
		return whole
	}
	return strings.TrimSuffix(k, "time")
}

// columnMatch is the column that a name stands for. Of several names for one column, the lowest rank wins.
type columnMatch struct {
	column, rank int
	element      string // of a Vector column, such as "a" in "Max A"
}

// columnNameResolver finds the columns of a Form by their names.
type columnNameResolver struct {
	columns []Column
	byKey   map[string]columnMatch
}

func newColumnNameResolver(columns []Column) columnNameResolver {
	resolver := columnNameResolver{columns, map[string]columnMatch{}}
	add := func(name string, m columnMatch) {
		if old, ok := resolver.byKey[nameKey(name)]; !ok || m.rank < old.rank {
			resolver.byKey[nameKey(name)] = m
		}
	}
	for k, c := range columns {
		for _, name := range c.Names {
			add(name, columnMatch{column: k, rank: 1})
		}
		for i, name := range c.Also {
			add(name, columnMatch{column: k, rank: 2 + i})
		}
	}
	return resolver
}

// literalColumn returns the column that has name among its Names, or -1.
func (resolver columnNameResolver) literalColumn(name string) int {
	name = strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool {
		return r == '_' || r == '-' || unicode.IsSpace(r)
	}), " ")
	return slices.IndexFunc(resolver.columns, func(c Column) bool { return slices.Contains(c.Names, name) })
}

// find returns the column of a name. A literal name has rank 0.
func (resolver columnNameResolver) find(name string) (columnMatch, bool) {
	if k := resolver.literalColumn(name); k >= 0 {
		return columnMatch{column: k}, true
	}
	if m, ok := resolver.byKey[nameKey(name)]; ok {
		return m, true
	}
	words := nameWords(name)
	for i := 1; i < min(len(words), 4); i++ {
		before, after := strings.Join(words[:i], " "), strings.Join(words[i:], " ")
		for _, parts := range [][2]string{{before, after}, {after, before}} {
			if m, ok := resolver.byKey[nameKey(parts[0])]; ok && resolver.columns[m.column].Vector {
				m.element = parts[1]
				return m, true
			}
		}
	}
	return columnMatch{}, false
}

// isKnown reports whether name is that of a column, or a usual one of those that are ignored.
func (resolver columnNameResolver) isKnown(name string) bool {
	_, ok := resolver.byKey[nameKey(name)]
	return ok || slices.Contains(ignoredColumns, nameKey(name))
}

// joinNames joins neighbouring words that form one name, such as "arrival time". A unit in brackets belongs to the name
// before it.
func joinNames(words []string, isName func(string) bool) (joined []string) {
	for len(words) > 0 {
		n := min(3, len(words))
		for n > 1 && !isName(strings.Join(words[:n], " ")) {
			n--
		}
		if n < len(words) && strings.ContainsAny(words[n][:min(1, len(words[n]))], "([") {
			n += 1 + max(0, slices.IndexFunc(words[n:], func(w string) bool { return strings.ContainsAny(w, ")]") }))
		}
		joined = append(joined, strings.Join(words[:n], " "))
		words = words[n:]
	}
	return joined
}
