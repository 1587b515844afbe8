package cpu

import (
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"dfs/osmodel/draw"
)

// WriteGantt draws the schedule as text, with at most width columns in a row. A dot is an idle CPU, an asterisk a
// context switch.
func (r Result) WriteGantt(w io.Writer, width int) error {
	if len(r.Gantt) == 0 {
		_, err := fmt.Fprintln(w, "(nothing ran)")
		return err
	}
	bars := make([]draw.Bar, len(r.Gantt))
	for i, s := range r.Gantt {
		bars[i] = draw.Bar{Label: s.label(), Start: s.Start, End: s.End, Fill: s.Kind == Idle}
	}
	return draw.BarsOnAxis(w, bars, width, r.Decimals.Text)
}

func (s Span) label() string {
	switch s.Kind {
	case Idle:
		return "."
	case Switch:
		return "*"
	}
	return s.ID
}

// slicesMax is the number of slices in a picture. The picture says if later ones are left out.
const slicesMax = 2000

// Sizes of a picture in pixels.
const (
	chartLeft  = 110
	chartTop   = 50
	rowHeight  = 26
	chartWidth = 800
)

// SVG draws a row for each process, in the order of the trace, above one axis of time. A thin line goes from the
// arrival of a process to its completion. Where no box covers the line, the process waits.
func (r Result) SVG(title string) *draw.Picture {
	left := r.labelMargin()
	bottom := float64(chartTop + rowHeight*(len(r.Processes)+1))
	p := &draw.Picture{Width: left + chartWidth + 40, Height: bottom + 80}
	p.Text(left, 28, "start", 15, draw.Ink, title)
	if len(r.Gantt) == 0 {
		return p
	}

	start := r.Gantt[0].Start
	span := float64(max(r.Makespan, 1))
	x := func(t int64) float64 { return left + float64(t-start)/span*chartWidth }
	drawAxis(p, r.Gantt, r.Decimals, x, bottom)
	p.Text(left-8, chartTop+18, "end", 12, draw.Faint, "CPU")

	rowByID := map[string]int{}
	for i, t := range r.Processes {
		rowByID[t.ID] = i
		y := float64(chartTop + rowHeight*(i+1))
		p.Text(left-8, y+18, "end", 12, draw.Ink, draw.Short(t.ID, left-16))
		p.Line(x(t.Completion-t.Turnaround), y+rowHeight/2, x(t.Completion), y+rowHeight/2, draw.Faint, 1.5)
	}

	for _, s := range r.Away[:min(len(r.Away), slicesMax)] {
		p.Box(x(s.Start), float64(chartTop+rowHeight*(rowByID[s.ID]+1)+7), x(s.End)-x(s.Start), rowHeight-14,
			draw.Empty, labelIfFits("I/O", x(s.End)-x(s.Start)))
	}
	for _, s := range r.Gantt[:min(len(r.Gantt), slicesMax)] {
		s.drawBox(p, x, chartTop, rowByID, false)
		if s.Kind == Run {
			s.drawBox(p, x, float64(chartTop+rowHeight*(rowByID[s.ID]+1)), rowByID, true)
		}
	}

	if len(r.Gantt) > slicesMax {
		p.Text(left+chartWidth, 28, "end", 12, draw.Alarm,
			fmt.Sprintf("the first %d of %d slices", slicesMax, len(r.Gantt)))
	}
	p.Text(left, bottom+45, "start", 12, draw.Ink,
		fmt.Sprintf("mean waiting %.2f, turnaround %.2f, response %.2f; "+
			"throughput %.3g a tick, CPU busy %.0f%%, %d switches",
			r.Mean.Waiting, r.Mean.Turnaround, r.Mean.Response, r.Throughput, 100*r.Utilisation, r.Switches))
	p.Text(left, bottom+65, "start", 11, draw.Faint, r.legend())
	return p
}

// labelMargin returns the width of the names of the processes.
func (r Result) labelMargin() float64 {
	longest := 0
	for _, t := range r.Processes {
		longest = max(longest, utf8.RuneCountInString(t.ID))
	}
	return max(chartLeft, min(240, float64(7*longest+24)))
}

// drawBox draws s in the row at y, in the colour of its process.
func (s Span) drawBox(p *draw.Picture, x func(int64) float64, y float64, rowByID map[string]int, showLabel bool) {
	w := max(x(s.End)-x(s.Start), 0.5)
	fill := draw.Ink
	label := ""
	switch s.Kind {
	case Run:
		fill = draw.Colour(rowByID[s.ID])
		if showLabel {
			label = s.ID
		}
	case Idle:
		fill = draw.Empty
		label = "idle"
	}
	p.Box(x(s.Start), y+4, w, rowHeight-8, fill, labelIfFits(label, w))
}

// labelIfFits returns words if they fit into w pixels, otherwise "": row and colour name the process too.
func labelIfFits(label string, w float64) string {
	if float64(7*utf8.RuneCountInString(label)+4) > w {
		return ""
	}
	return label
}

// legend explains the parts of the picture that are not boxes.
func (r Result) legend() string {
	text := "line: the process waits"
	if len(r.Away) > 0 {
		text += "; narrow box: I/O"
	}
	if slices.ContainsFunc(r.Gantt, func(s Span) bool { return s.Kind == Switch }) {
		text += "; black: context switch"
	}
	return text
}

// drawAxis draws the times at which slices meet, as many as are readable.
func drawAxis(p *draw.Picture, gantt []Span, d Decimals, x func(int64) float64, bottom float64) {
	lastLabelX := -1e9
	lastLineX := -1e9
	drawTick := func(t int64) {
		if x(t)-lastLineX < 2 {
			return
		}
		lastLineX = x(t)
		p.Line(x(t), chartTop, x(t), bottom+4, "#dddddd", 1)
		label := d.Text(t)
		if halfWidth := float64(4*len(label)) + 6; x(t)-halfWidth > lastLabelX {
			lastLabelX = x(t) + halfWidth - 4
			p.Text(x(t), bottom+20, "middle", 11, draw.Ink, label)
		}
	}

	drawTick(gantt[0].Start)
	for _, s := range gantt {
		drawTick(s.End)
	}
}
