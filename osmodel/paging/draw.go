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
	cellWidth := 2
	for _, s := range r.Steps {
		cellWidth = max(cellWidth, len(r.Labels.Text(s.Page))+1)
	}

	labelWidth := len(fmt.Sprintf("frame %d", r.Frames-1))
	perRow := max(1, (width-labelWidth)/cellWidth)
	rows := min(r.Frames, framesShownMax)
	pages := make([]int64, r.Frames)
	inUse := make([]bool, r.Frames)
	var b strings.Builder

	for from := 0; from < len(r.Steps); from += perRow {
		steps := r.Steps[from:min(from+perRow, len(r.Steps))]
		lines := make([]strings.Builder, rows+2)
		fmt.Fprintf(&lines[0], "%-*s", labelWidth, "page")
		for f := range rows {
			fmt.Fprintf(&lines[f+1], "%-*s", labelWidth, fmt.Sprintf("frame %d", f))
		}
		fmt.Fprintf(&lines[rows+1], "%-*s", labelWidth, "fault")

		for _, s := range steps {
			pages[s.Frame] = s.Page
			inUse[s.Frame] = true
			fmt.Fprintf(&lines[0], "%*s", cellWidth, r.Labels.Text(s.Page))
			for f := range rows {
				if inUse[f] {
					fmt.Fprintf(&lines[f+1], "%*s", cellWidth, r.Labels.Text(pages[f]))
				} else {
					fmt.Fprintf(&lines[f+1], "%*s", cellWidth, "-")
				}
			}
			mark := ""
			if s.Fault {
				mark = "*"
			}
			fmt.Fprintf(&lines[rows+1], "%*s", cellWidth, mark)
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
	framesShownMax = 64
	columnsMax     = 400
)

// SVG draws the same table. A page that came in by a fault is red.
func (r Result) SVG(title string) *draw.Picture {
	cellWidth := 24.0
	for _, s := range r.Steps {
		cellWidth = max(cellWidth, float64(8*len(r.Labels.Text(s.Page))+8))
	}

	const left, top, height = 80, 60, 24
	columns := min(len(r.Steps), columnsMax)
	rows := min(r.Frames, framesShownMax)
	p := &draw.Picture{Width: max(left+cellWidth*float64(columns)+40, 460), Height: float64(top + height*rows + 50)}
	p.Width = max(p.Width, 420)
	p.Text(left, 28, "start", 15, draw.Ink, title)
	for f := range rows {
		p.Text(left-8, float64(top+height*f+16), "end", 12, draw.Ink, fmt.Sprintf("frame %d", f))
	}

	pages := make([]int64, r.Frames)
	inUse := make([]bool, r.Frames)
	for i, s := range r.Steps[:columns] {
		x := left + cellWidth*float64(i)
		page := r.Labels.Text(s.Page)
		if s.Write {
			page += "w"
		}
		p.Text(x+cellWidth/2, top-8, "middle", 12, draw.Ink, page)

		pages[s.Frame] = s.Page
		inUse[s.Frame] = true
		for f := range rows {
			fill := draw.Empty
			words := ""
			if inUse[f] {
				fill = "#ffffff"
				words = r.Labels.Text(pages[f])
			}
			if f == s.Frame {
				fill = draw.Good
				if s.Fault {
					fill = draw.Alarm
				}
			}
			p.Box(x, float64(top+height*f), cellWidth, height, fill, words)
		}
	}

	p.Text(left, p.Height-18, "start", 12, draw.Ink,
		fmt.Sprintf("%d faults (red), %d hits (green); dirty pages written back: %d", r.Faults, r.Hits, r.WriteBacks))
	if columns < len(r.Steps) || rows < r.Frames {
		p.Text(p.Width-20, 28, "end", 12, draw.Alarm, "only a part is shown")
	}
	return p
}
