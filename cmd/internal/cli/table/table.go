// Package table aligns the columns of text for terminals.
//
// text/tabwriter counts code points, which is wrong for combining accents, East Asian letters and emoji. The library
// uniseg knows their widths.
package table

import (
	"strings"

	"github.com/rivo/uniseg"
)

// gap is the least number of spaces between two cells.
const gap = 2

// Align replaces each tab with spaces. A tab ends a cell, and the cells at one place of adjacent lines form a column.
func Align(text string) string {
	var rows [][]string
	for line := range strings.Lines(text) {
		rows = append(rows, strings.Split(line, "\t"))
	}

	var out strings.Builder
	var widths []int // of the columns that go on from the row above
	for i, row := range rows {
		cells := len(row) - 1
		for widths = widths[:min(len(widths), cells)]; len(widths) < cells; {
			widths = append(widths, columnWidth(rows[i:], len(widths)))
		}
		for k, width := range widths {
			out.WriteString(row[k])
			out.WriteString(strings.Repeat(" ", width+gap-widthOf(row[k])))
		}
		out.WriteString(row[cells])
	}
	return out.String()
}

// columnWidth returns the width of the column that begins at place k of the first row.
func columnWidth(rows [][]string, k int) (width int) {
	for i := 0; i < len(rows) && k < len(rows[i])-1; i++ {
		width = max(width, widthOf(rows[i][k]))
	}
	return width
}

// widthOf returns the width of a cell. Most cells are printable ASCII, which needs no search for graphemes.
func widthOf(cell string) int {
	if strings.ContainsFunc(cell, func(r rune) bool { return r < ' ' || r > '~' }) {
		return uniseg.StringWidth(cell)
	}
	return len(cell)
}
