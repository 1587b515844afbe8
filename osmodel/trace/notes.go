package trace

import (
	"fmt"
	"slices"
	"strings"
)

// columnOrderNotes says how the columns of a table without a known header are read. The plain form of a trace, with
// spaces and no line above it, is no guess and gets no note.
func (f Form) columnOrderNotes(titles []rawRow, rows []rawRow, lines []Line) []string {
	if len(f.Columns) == 0 || len(lines) == 0 {
		return nil
	}
	if len(titles) == 0 && !hasCellSeparators(rows[0]) {
		return nil
	}

	width := 0
	for _, l := range lines {
		width = max(width, len(l.Words))
	}
	var names []string
	for _, c := range f.Columns[:min(width, len(f.Columns))] {
		names = append(names, c.Names[0])
	}

	why := "the table has no header"
	if len(titles) > 0 {
		why = fmt.Sprintf("line %d is not a known header", titles[len(titles)-1].number)
	}
	return []string{fmt.Sprintf("%s, so the columns are read as %s", why, strings.Join(names, ", "))}
}

// hasCellSeparators reports whether a row has the separators of a spreadsheet.
func hasCellSeparators(r rawRow) bool {
	return strings.ContainsAny(r.text, "\t;") || isCommaSeparated(cutOutsideQuotes(r.text, space))
}

// ignoredColumnNotes names the cells of a header that are ignored although they might mean a column that is missing.
func (f Form) ignoredColumnNotes(h headerLayout, line int) (notes []string) {
	var missing []string
	for k, c := range f.Columns {
		if h.cellIndices[k] == nil {
			missing = append(missing, c.Names[0])
		}
	}
	if missing == nil {
		return nil
	}

	columns := newColumnNameResolver(f.Columns)
	for i, cell := range h.cells {
		used := slices.ContainsFunc(h.cellIndices, func(at []int) bool { return slices.Contains(at, i) })
		nameless := cell == "" || strings.HasPrefix(cell, "Unnamed: ") // as pandas saves it
		if used || nameless || columns.isKnown(cell) || len(notes) == ignoredNotesMax {
			continue
		}
		notes = append(notes, fmt.Sprintf("line %d: column %q is ignored; if it is the %s, name it so", line, cell,
			strings.Join(missing, " or the ")))
	}
	return notes
}

const ignoredNotesMax = 3
