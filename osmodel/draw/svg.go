// Package draw writes the small SVG pictures of the simulators: boxes, lines, arrows and words on a white ground.
//
// The pictures have no style sheet, script or font of their own, so that every viewer shows them alike. Units are
// pixels from the upper left corner.
package draw

import (
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"
)

// Picture collects shapes. Later shapes cover earlier ones.
type Picture struct {
	Width, Height float64
	shapes        strings.Builder
}

// palette has light colours on which black words are readable. Colour starts again after the last.
var palette = []string{"#a6cee3", "#fdbf6f", "#b2df8a", "#fb9a99", "#cab2d6", "#ffff99", "#8dd3c7", "#e5c494",
	"#d9d9d9", "#fccde5"}

// Colours with the same meaning in every picture.
const (
	Empty  = "#f4f4f4" // nothing there
	Alarm  = "#f0857a" // faults, deadlocked processes
	Behind = "#fdbf6f" // waits for something in Alarm
	Good   = "#7fc97f"
	Ink    = "#222222"
	Faint  = "#999999"
)

// Colour returns the k-th colour of the palette.
func Colour(k int) string {
	return palette[((k%len(palette))+len(palette))%len(palette)]
}

// Box draws a rectangle with a thin border, and words in its middle, shortened to fit. A narrow rectangle has an even
// thinner border, which would cover it otherwise.
func (p *Picture) Box(x, y, w, h float64, fill, words string) {
	fmt.Fprintf(&p.shapes, `<rect x="%s" y="%s" width="%s" height="%s" fill="%s" stroke="%s" stroke-width="%s"/>`+"\n",
		formatNumber(x), formatNumber(y), formatNumber(w), formatNumber(h), fill, Ink, formatNumber(min(1, w/4)))
	if words = fitText(words, w); words != "" {
		p.Text(x+w/2, y+h/2+4, "middle", 12, Ink, words)
	}
}

// Text writes words. Anchor is start, middle or end; (x, y) is its position on the base line.
func (p *Picture) Text(x, y float64, anchor string, size int, colour, words string) {
	fmt.Fprintf(&p.shapes,
		`<text x="%s" y="%s" text-anchor="%s" font-family="sans-serif" font-size="%d" fill="%s">%s</text>`+"\n",
		formatNumber(x), formatNumber(y), anchor, size, colour, escape(words))
}

// Label writes words on a small white ground with its middle at (x, y), for example on a line.
func (p *Picture) Label(x, y float64, words string) {
	w := float64(7*utf8.RuneCountInString(words) + 4)
	fmt.Fprintf(&p.shapes, `<rect x="%s" y="%s" width="%s" height="14" fill="#ffffff"/>`+"\n", formatNumber(x-w/2),
		formatNumber(y-7), formatNumber(w))
	p.Text(x, y+4, "middle", 12, Ink, words)
}

// Line draws a straight line.
func (p *Picture) Line(x1, y1, x2, y2 float64, colour string, width float64) {
	fmt.Fprintf(&p.shapes, `<line x1="%s" y1="%s" x2="%s" y2="%s" stroke="%s" stroke-width="%s"/>`+"\n",
		formatNumber(x1), formatNumber(y1), formatNumber(x2), formatNumber(y2), colour, formatNumber(width))
}

// Arrow draws a line with a head at its end.
func (p *Picture) Arrow(x1, y1, x2, y2 float64, colour string, width float64) {
	p.Line(x1, y1, x2, y2, colour, width)
	a := math.Atan2(y2-y1, x2-x1)
	headPoint := func(angle float64) string {
		return formatNumber(x2-10*math.Cos(a+angle)) + "," + formatNumber(y2-10*math.Sin(a+angle))
	}
	fmt.Fprintf(&p.shapes, `<polygon points="%s,%s %s %s" fill="%s"/>`+"\n", formatNumber(x2), formatNumber(y2),
		headPoint(0.4), headPoint(-0.4), colour)
}

// Circle draws a disc with words in its middle.
func (p *Picture) Circle(x, y, r float64, fill, words string) {
	fmt.Fprintf(&p.shapes, `<circle cx="%s" cy="%s" r="%s" fill="%s" stroke="%s" stroke-width="1"/>`+"\n",
		formatNumber(x), formatNumber(y), formatNumber(r), fill, Ink)
	if words = fitText(words, 2*r); words != "" {
		p.Text(x, y+4, "middle", 12, Ink, words)
	}
}

// WriteTo writes the picture as an SVG document.
func (p *Picture) WriteTo(w io.Writer) (int64, error) {
	n, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" width="%s" height="%s" viewBox="0 0 %s %s">
<rect width="100%%" height="100%%" fill="#ffffff"/>
%s</svg>
`, formatNumber(p.Width), formatNumber(p.Height), formatNumber(p.Width), formatNumber(p.Height), p.shapes.String())
	return int64(n), err
}

// Short cuts words to about width pixels of 12 pixel letters, with an ellipsis if there is room. It returns "" if no
// letter fits.
func Short(words string, width float64) string { return fitText(words, width) }

// fitText implements Short.
func fitText(text string, width float64) string {
	runes := []rune(text)
	if maxRunes := int((width - 4) / 7); maxRunes < len(runes) {
		if maxRunes < 1 {
			return ""
		}
		if maxRunes < 3 {
			return string(runes[:maxRunes])
		}
		return string(runes[:maxRunes-1]) + "…"
	}
	return text
}

func formatNumber(f float64) string {
	return strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%.2f", f), "0"), ".")
}

// escape makes words safe inside an element. Characters that XML cannot have become the replacement character.
func escape(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '<':
			b.WriteString("&lt;")
		case r == '>':
			b.WriteString("&gt;")
		case r == '&':
			b.WriteString("&amp;")
		case r == '"':
			b.WriteString("&quot;")
		case (r < 0x20 && r != '\t') || r == 0xFFFE || r == 0xFFFF:
			b.WriteRune('\uFFFD')
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
