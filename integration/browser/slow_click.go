package browser

import "fmt"

// Point is a place in the window.
type Point struct{ X, Y float64 }

// MiddleOf returns the middle of the element that an expression returns, once it exists.
func (b *Browser) MiddleOf(element string) Point {
	b.t.Helper()
	b.Wait(element, element)

	var rect struct{ X, Y, Width, Height float64 }
	b.Eval(fmt.Sprintf("(%s).getBoundingClientRect().toJSON()", element), &rect)
	return Point{rect.X + rect.Width/2, rect.Y + rect.Height/2}
}

// ClickSlowly clicks at a point at a person's pace: the page can draw after each movement of the button. Two times are
// a double click.
func (b *Browser) ClickSlowly(at Point, times int) {
	b.t.Helper()
	for i := range times {
		for _, step := range []string{"mousePressed", "mouseReleased"} {
			b.Call(b.session, "Input.dispatchMouseEvent",
				map[string]any{"type": step, "x": at.X, "y": at.Y, "button": "left", "clickCount": i + 1}, nil)
			b.AwaitFrame()
		}
	}
}
