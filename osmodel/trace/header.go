package trace

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Limits of the search for a header: the lines that are looked at, and the bytes of one.
const (
	headerSearchRows = 20
	headerBytesMax   = 64 << 10
)

// headerLayout describes the positions of a Form's columns in a table.
type headerLayout struct {
	sep         rune
	cells       []string
	cellIndices [][]int // for each column the indices of its cells: none if it is missing, several only for a Vector
	indent      int     // tabs before the header that are white space
	width       int     // cells in the widest of the next rows

	namedCells    int  // cells that name a column
	ignoredCells  int  // cells with a usual name of another column
	missingColumn int  // the first required column that is missing, or -1
	hasExactNames bool // all columns that are not Optional have one of their Names, and there is no digit
}

// confidence says how sure it is that a row is the header.
func (h headerLayout) confidence() int {
	switch {
	case h.hasExactNames:
		return 2
	case h.missingColumn < 0:
		return 1
	}
	return 0
}

// fitsRows reports whether the rows have the header's separator, and no more cells than it. Spaces in such a header are
// parts of names.
func (h headerLayout) fitsRows(below []rawRow) bool {
	return len(below) > 0 && strings.ContainsRune(below[0].text, h.sep) && len(h.cells) > 1 && len(h.cells) >= h.width
}

// isInDefaultOrder reports whether all named columns stand where they stand without a header.
func (h headerLayout) isInDefaultOrder() bool {
	for k, indices := range h.cellIndices {
		if len(indices) > 0 && indices[0] != k {
			return false
		}
	}
	return true
}

// cellsOf returns the cells of a row. Tabs at its start are empty cells, if there is room for them.
func (h headerLayout) cellsOf(r rawRow) []string {
	cells := splitWords(r.text, h.sep)
	if len(cells) == 1 && len(h.cells) > 1 && h.namedCells == len(h.cells) { // the rows may have another separator
		return splitWords(r.text, 0)
	}
	if empty := r.indent - h.indent; h.sep == '\t' && empty > 0 && empty+len(cells) <= len(h.cells) {
		return append(make([]string, empty), cells...)
	}
	return cells
}

// findHeader returns the header and its index among rows, or -1.
func (f Form) findHeader(rows []rawRow, sep rune) (best headerLayout, index int) {
	index = -1
	if len(f.Columns) == 0 {
		return best, index
	}
	columns := newColumnNameResolver(f.Columns)
	for i, r := range rows[:min(len(rows), headerSearchRows)] {
		h, ok := columns.parseHeader(r, rows[i+1:], sep)
		if ok && !f.isTitleOrData(h) && !f.isSeparateTitle(h, rows[i:], sep) &&
			(index < 0 || h.confidence() > best.confidence()) {
			best = h
			index = i
		}
	}
	return best, index
}

// parseHeader returns the best way to read top as a header of the rows below it.
func (resolver columnNameResolver) parseHeader(top rawRow, below []rawRow, sep rune) (best headerLayout, ok bool) {
	text := top.text
	if len(text) > headerBytesMax {
		return best, false
	}
	widthScore := func(h headerLayout) int { return -max(h.width-len(h.cells), len(h.cells)-h.width) }
	for _, s := range []rune{sep, ';', ',', '\t', space} {
		if s == 0 || (s != space && !strings.ContainsRune(text, s)) {
			continue
		}
		if s == space && ok && best.fitsRows(below) {
			break
		}

		cells := splitWords(text, s)
		if slices.ContainsFunc(cells, numberPattern.MatchString) {
			continue
		}
		candidates := [][]string{cells}
		if s == space {
			candidates = [][]string{joinNames(cells, func(name string) bool {
				return resolver.literalColumn(name) >= 0
			}), joinNames(cells, resolver.isKnown)}
		}

		for _, cells := range candidates {
			cells, indent := resolver.fillCorner(cells, top.indent, below, s)
			h := resolver.locateColumns(cells)
			if h.namedCells+h.ignoredCells == 0 {
				continue
			}

			h.sep = s
			for _, r := range below[:min(len(below), headerSearchRows)] {
				h.width = max(h.width, len(h.cellsOf(rawRow{text: r.text})))
			}
			if s == '\t' && slices.Contains(cells, "") && isAlignedByHand(h, below) {
				continue
			}

			width := h.width
			if s == '\t' && indent > 0 && width == indent+len(cells) { // the first columns have no name
				h = resolver.locateColumns(append(make([]string, indent), cells...))
				indent = 0
				h.width = width
			}

			h = resolver.widenVectors(h, s)
			h.sep = s
			h.indent = indent
			h.hasExactNames = h.hasExactNames && !strings.ContainsFunc(text, unicode.IsDigit)

			// A header with all required columns wins, then the one with more columns, then the one closest to the
			// rows' width.
			if !ok || cmp.Or(min(h.confidence(), 1)-min(best.confidence(), 1), h.columnCount()-best.columnCount(),
				widthScore(h)-widthScore(best)) > 0 {
				best = h
				ok = true
			}
		}
	}
	return best, ok
}

// isAlignedByHand reports whether the tabs of a header with empty cells are white space. In a saved sheet, the column
// below an empty cell has values, such as the numbers of the rows, in rows as wide as the header.
func isAlignedByHand(h headerLayout, below []rawRow) bool {
	if slices.ContainsFunc(h.cellIndices, func(at []int) bool { return len(at) > 1 }) {
		return false
	}
	return len(below) == 0 || h.width != len(h.cells) || slices.Contains(splitWords(below[0].text, '\t'), "")
}

// columnCount returns how many columns the header has found.
func (h headerLayout) columnCount() (n int) {
	for _, indices := range h.cellIndices {
		n += min(1, len(indices))
	}
	return n
}

// locateColumns finds the columns among the cells of a header.
func (resolver columnNameResolver) locateColumns(cells []string) headerLayout {
	h := headerLayout{
		cells:         cells,
		cellIndices:   make([][]int, len(resolver.columns)),
		missingColumn: -1,
		hasExactNames: true,
	}
	ranks := make([]int, len(resolver.columns))
	elements := make([]string, len(cells))
	vector := -1 // the Vector column of the cell before

	for i, cell := range cells {
		m, ok := resolver.find(cell)
		if cell == "" && vector >= 0 { // merged cells are saved as empty ones
			m = columnMatch{column: vector}
			ok = true
		}
		vector = -1
		if !ok {
			if resolver.isKnown(cell) {
				h.ignoredCells++
			}
			continue
		}

		h.namedCells++
		switch k := m.column; {
		case resolver.columns[k].Vector:
			h.cellIndices[k] = append(h.cellIndices[k], i)
			elements[i] = m.element
			vector = k
		case h.cellIndices[k] == nil || m.rank < ranks[k]:
			h.cellIndices[k] = []int{i}
			ranks[k] = m.rank
		}
	}

	for k, c := range resolver.columns {
		sortVectorCells(h.cellIndices[k], elements)
		if !c.Optional && (h.cellIndices[k] == nil || ranks[k] > 0) {
			h.hasExactNames = false
		}
		if !c.Optional && c.Default == "" && h.cellIndices[k] == nil && h.missingColumn < 0 {
			h.missingColumn = k
		}
	}
	return h
}

// orderedElement matches elements with an order of their own: A, B, C or R1, R2.
var orderedElement = regexp.MustCompile(`^(\pL|(\pL+ )?\d+)$`)

// sortVectorCells sorts the cells of a Vector, so that all vectors have their elements in one order: the counted one,
// or else that of the first mention.
func sortVectorCells(indices []int, elements []string) {
	ordered := !slices.ContainsFunc(indices, func(i int) bool { return !orderedElement.MatchString(elements[i]) })
	slices.SortStableFunc(indices, func(i, j int) int {
		a, b := elements[i], elements[j]
		if ordered {
			return cmp.Or(len(a)-len(b), strings.Compare(a, b))
		}
		return slices.Index(elements, a) - slices.Index(elements, b)
	})
}

// widenVectors lets Vector columns span the cells by which the rows are wider than the header. Between spaces, all
// vectors share them evenly. Otherwise they belong to the last column, whose empty cells were dropped.
func (resolver columnNameResolver) widenVectors(h headerLayout, sep rune) headerLayout {
	isVector := func(cell string) bool { m, ok := resolver.find(cell); return ok && resolver.columns[m.column].Vector }
	vectors := 0
	for _, cell := range h.cells {
		if isVector(cell) {
			vectors++
		}
	}

	extra := h.width - len(h.cells)
	if vectors == 0 || extra <= 0 || extra > headerBytesMax {
		return h
	}

	var cells []string
	for i, cell := range h.cells {
		cells = append(cells, cell)
		switch {
		case !isVector(cell):
		case sep == space && extra%vectors == 0:
			cells = append(cells, make([]string, extra/vectors)...)
		case sep != space && i == len(h.cells)-1:
			cells = append(cells, make([]string, extra)...)
		}
	}

	wide := resolver.locateColumns(cells)
	wide.width = h.width
	return wide
}

// isTitleOrData reports whether a row with names of columns is no header after all.
func (f Form) isTitleOrData(h headerLayout) bool {
	isProse := h.sep == space && slices.ContainsFunc(nameWords(strings.Join(h.cells, " ")), func(w string) bool {
		return slices.Contains(titleWords, w)
	})
	isNarrow := len(h.cells) < h.width
	onlyColumns := h.namedCells == len(h.cells)
	hasUnknownName := h.namedCells+h.ignoredCells < len(h.cells)

	switch {
	case h.hasExactNames:
		return isProse && isNarrow
	case isProse, isNarrow && onlyColumns && h.isInDefaultOrder(),
		h.sep == space && hasUnknownName && len(h.cells) != h.width:
		return true
	case h.missingColumn < 0:
		return false
	case f.Data != nil && f.Data(h.cells) && !onlyColumns: // such as "thread holds lock"
		return true
	case len(h.cells) == 1 && f.requiredColumns() == 1: // any word over a list
		return true
	case h.sep == space:
		return len(h.cells) != h.width || (hasUnknownName && h.namedCells < 2)
	case isNarrow:
		return !onlyColumns
	}
	// A header in another language may share one name, as in "PID;Ankunft;Dauer". Its columns count by position.
	return h.namedCells == 1 && h.ignoredCells == 0 && h.isInDefaultOrder() && len(h.cells) >= f.requiredColumns()
}

// isSeparateTitle reports whether the first of rows, with header h that does not fit, is a title: an empty line and a
// plain line of data follow it.
func (f Form) isSeparateTitle(h headerLayout, rows []rawRow, sep rune) bool {
	if f.Data == nil || h.hasExactNames || !rows[0].endsParagraph || len(rows) == 1 ||
		(h.missingColumn < 0 && len(h.cells) >= h.width) {
		return false
	}
	words := splitWords(rows[1].text, sep)
	return len(words) > 0 && f.Data(words)
}

// requiredColumns returns the number of words that a line has at least if there is no header.
func (f Form) requiredColumns() (n int) {
	for _, c := range f.Columns {
		if !c.Optional {
			n++
		}
	}
	return n
}

// guessColumnsByPlace gives a missing column whose Default is a number the cell at its place, if all other columns are
// at theirs and that cell has an unknown name above numbers. The column would otherwise be lost without a word. It
// returns a note for each guess.
func (f Form) guessColumnsByPlace(h headerLayout, line int, below []rawRow) (notes []string) {
	if !h.isInDefaultOrder() || len(h.cells) > len(f.Columns) {
		return nil
	}

	columns := newColumnNameResolver(f.Columns)
	for k, c := range f.Columns[:len(h.cells)] {
		if h.cellIndices[k] != nil || !numberPattern.MatchString(c.Default) ||
			(columns.isKnown(h.cells[k]) && nameKey(h.cells[k]) != "time") {
			continue
		}
		if slices.ContainsFunc(below, func(r rawRow) bool {
			cells := h.cellsOf(r)
			return k >= len(cells) || !numberPattern.MatchString(cells[k])
		}) {
			continue
		}

		h.cellIndices[k] = []int{k}
		notes = append(notes, fmt.Sprintf("line %d: column %q is read as %s because of its place; to ignore it, add a "+
			"column %[3]s", line, h.cells[k], c.Names[0]))
	}
	return notes
}

// Missing returns the error for a header that lacks column c.
func (l Line) Missing(c Column) error {
	names := slices.Concat(c.Names[:min(len(c.Names), 3)], c.Also[:min(len(c.Also), 2)])
	list := names[0]
	if last := len(names) - 1; last > 0 {
		list = strings.Join(names[:last], ", ") + " or " + names[last]
	}
	return l.Errorf("the column %s is missing in the header: name it %s", c.Names[0], list)
}
