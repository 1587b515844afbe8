package paging

import (
	"fmt"
	"io"
	"strings"

	"dfs/osmodel/draw"
)

// WriteTable draws the frames after every reference, one column each. A star marks a fault. Rows have at most width
// columns.
func (r Result) WriteTable(w io.Writer, width int) error {
	cell := 2
	for _, s := range r.Steps {
		cell = max(cell, len(r.Labels.Text(s.Page))+1)
	}

	label := len(fmt.Sprintf("frame %d", r.Frames-1))
	perRow := max(1, (width-label)/cell)
	rows := min(r.Frames, shownMax)
	pages := make([]int64, r.Frames)
	ok := make([]bool, r.Frames)
	var b strings.Builder

	for from := 0; from < len(r.Steps); from += perRow {
		steps := r.Steps[from:min(from+perRow, len(r.Steps))]
		lines := make([]strings.Builder, rows+2)
		fmt.Fprintf(&lines[0], "%-*s", label, "page")
		for f := range rows {
			fmt.Fprintf(&lines[f+1], "%-*s", label, fmt.Sprintf("frame %d", f))
		}
		fmt.Fprintf(&lines[rows+1], "%-*s", label, "fault")

		for _, s := range steps {
			pages[s.Frame] = s.Page
			ok[s.Frame] = true
			fmt.Fprintf(&lines[0], "%*s", cell, r.Labels.Text(s.Page))
			for f := range rows {
				if ok[f] {
					fmt.Fprintf(&lines[f+1], "%*s", cell, r.Labels.Text(pages[f]))
				} else {
					fmt.Fprintf(&lines[f+1], "%*s", cell, "-")
				}
			}
			mark := ""
			if s.Fault {
				mark = "*"
			}
			fmt.Fprintf(&lines[rows+1], "%*s", cell, mark)
		}

		if from > 0 {
			b.WriteByte('\n')
		}
		for i := range lines {
			b.WriteString(strings.TrimRight(lines[i].String(), " ") + "\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Limits of tables and pictures: frames and references.
const (
	shownMax   = 64
	columnsMax = 400
)

// SVG draws the same table. A page that came in by a fault is red.
func (r Result) SVG(title string) *draw.Picture {
	cell := 24.0
	for _, s := range r.Steps {
		cell = max(cell, float64(8*len(r.Labels.Text(s.Page))+8))
	}

	const left, top, height = 80, 60, 24
	columns := min(len(r.Steps), columnsMax)
	rows := min(r.Frames, shownMax)
	p := &draw.Picture{Width: max(left+cell*float64(columns)+40, 460), Height: float64(top + height*rows + 50)}
	p.Width = max(p.Width, 420)
	p.Text(left, 28, "start", 15, draw.Ink, title)
	for f := range rows {
		p.Text(left-8, float64(top+height*f+16), "end", 12, draw.Ink, fmt.Sprintf("frame %d", f))
	}

	pages := make([]int64, r.Frames)
	ok := make([]bool, r.Frames)
	for i, s := range r.Steps[:columns] {
		x := left + cell*float64(i)
		page := r.Labels.Text(s.Page)
		if s.Write {
			page += "w"
		}
		p.Text(x+cell/2, top-8, "middle", 12, draw.Ink, page)

		pages[s.Frame] = s.Page
		ok[s.Frame] = true
		for f := range rows {
			fill := draw.Empty
			words := ""
			if ok[f] {
				fill = "#ffffff"
				words = r.Labels.Text(pages[f])
			}
			if f == s.Frame {
				fill = draw.Good
				if s.Fault {
					fill = draw.Alarm
				}
			}
			p.Box(x, float64(top+height*f), cell, height, fill, words)
		}
	}

	p.Text(left, p.Height-18, "start", 12, draw.Ink,
		fmt.Sprintf("%d faults (red), %d hits (green); dirty pages written back: %d", r.Faults, r.Hits, r.WriteBacks))
	if columns < len(r.Steps) || rows < r.Frames {
		p.Text(p.Width-20, 28, "end", 12, draw.Alarm, "only a part is shown")
	}
	return p
}
