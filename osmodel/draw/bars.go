package draw

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Bar is a part of a row: [Start, End) on its scale.
type Bar struct {
	Label      string
	Start, End int64
	Fill       bool // repeat the label, a single character, over the whole bar
}

// Bars draws a row of bars that touch, and their positions below:
//
//	| P1      | P2 | P1    |
//	0         4    7       12
//
// The width of a bar follows its length, but a label always fits. Rows have at most width columns (at least 20), unless
// a single bar needs more.
func Bars(w io.Writer, bars []Bar, width int) error {
	return BarsOnAxis(w, bars, width, func(at int64) string { return fmt.Sprint(at) })
}

// BarsOnAxis is like Bars. It writes the positions with formatPos.
func BarsOnAxis(w io.Writer, bars []Bar, width int, formatPos func(int64) string) error {
	if len(bars) == 0 {
		return nil
	}

	width = max(width, 20)
	fullScale := float64(width) / float64(max(1, bars[len(bars)-1].End-bars[0].Start))
	scale := fullScale
	for try := 20; try >= 0; try-- { // shrink the bars if all of them then fit into one row
		if s := fullScale * float64(try) / 20; drawRow(bars, s, 0, formatPos, nil) <= width {
			scale = s
			break
		}
	}

	var b strings.Builder
	for rest := bars; len(rest) > 0; {
		n := drawRow(rest, scale, width, formatPos, &b)
		rest = rest[n:]
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// drawRow draws bars up to width columns into b and returns their number. Without b it returns the columns of all bars.
func drawRow(bars []Bar, scale float64, width int, formatPos func(int64) string, b *strings.Builder) int {
	line := "|"
	axis := formatPos(bars[0].Start)
	n := 0
	for i, bar := range bars {
		if i > 0 && bar.Start != bars[i-1].End { // there is a gap between the bars
			line, axis = line+" |", axis+strings.Repeat(" ",
				max(1, utf8.RuneCountInString(line)+1-len(axis)))+formatPos(bar.Start)
		}

		label := bar.Label
		end := formatPos(bar.End)
		column := utf8.RuneCountInString(line)
		cells := max(int(float64(bar.End-bar.Start)*scale)-1, utf8.RuneCountInString(label)+2, len(axis)+1-column)
		if b != nil && n > 0 && column+cells+1 > width {
			break
		}

		if bar.Fill {
			label = strings.Repeat(label, max(1, cells-2))
		}
		pad := cells - utf8.RuneCountInString(label)
		line += strings.Repeat(" ", pad/2) + label + strings.Repeat(" ", pad-pad/2) + "|"
		axis += strings.Repeat(" ", max(1, column+cells-len(axis))) + end
		n++
		if b == nil && len(line) > 4000 {
			break // it is too long for any row
		}
	}

	if b == nil {
		return max(utf8.RuneCountInString(line), len(axis))
	}
	fmt.Fprintf(b, "%s\n%s\n", line, axis)
	return n
}
