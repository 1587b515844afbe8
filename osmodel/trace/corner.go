package trace

import (
	"slices"
	"strings"
	"unicode"
)

// fillCorner gives a header the name of the Corner column, if the rows have names and the header has none for them.
// indent counts the tabs before the header. It returns the new cells and indent.
func (resolver columnNameResolver) fillCorner(cells []string, indent int, below []rawRow, sep rune) ([]string, int) {
	k := slices.IndexFunc(resolver.columns, func(c Column) bool { return c.Corner })
	if k < 0 || len(below) == 0 {
		return cells, indent
	}

	h := resolver.locateColumns(cells)
	name := resolver.columns[k].Names[:1]
	if h.cellIndices[k] != nil || h.columnCount() == 0 {
		return cells, indent
	}
	if cells[0] == "" {
		return slices.Concat(name, cells[1:]), indent
	}
	if h.namedCells+h.ignoredCells < len(cells) {
		return cells, indent
	}

	last := splitWords(below[len(below)-1].text, sep)
	fits := len(last) == len(cells)+1
	if slices.ContainsFunc(resolver.columns, func(c Column) bool { return c.Vector }) { // such rows differ in width
		first, _ := resolver.find(cells[0])
		named := len(last) > 0 && strings.ContainsFunc(last[0], unicode.IsLetter)
		fits = h.columnCount() > 1 && resolver.columns[first.column].Vector && (named || indent > 0)
	}

	if !fits {
		return cells, indent
	}
	return slices.Concat(name, cells), max(0, indent-1)
}
