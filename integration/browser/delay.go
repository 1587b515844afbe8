package browser

import (
	"fmt"
	"time"
)

// HoldAnswers keeps answers from the page until release is called. The server gets and handles the requests. In the
// pattern of their addresses, * stands for any text.
func (b *Browser) HoldAnswers(pattern string) (release func()) {
	b.t.Helper()
	b.Call(b.session, "Fetch.enable",
		map[string]any{"patterns": []map[string]string{{"urlPattern": pattern, "requestStage": "Response"}}}, nil)

	return func() {
		b.t.Helper()
		b.Call(b.session, "Fetch.disable", nil, nil) // lets all answers go on

		b.mu.Lock()
		defer b.mu.Unlock()
		b.held = nil
	}
}

// AwaitHeld waits until HoldAnswers holds at least n answers.
func (b *Browser) AwaitHeld(n int) {
	b.t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(20 * time.Millisecond) {
		b.mu.Lock()
		held := len(b.held)
		b.mu.Unlock()

		if held >= n {
			return
		}
		if time.Now().After(deadline) {
			b.t.Fatalf("%d answers are held after %v, want %d", held, waitTimeout, n)
		}
	}
}

// Click clicks with the mouse on the element that an expression returns, once it exists. Two times are a double click.
func (b *Browser) Click(element string, times int) {
	b.t.Helper()
	b.Wait(element, element)
	b.Eval(fmt.Sprintf("(%s).scrollIntoView({ block: 'center' })", element), nil)
	b.AwaitFrame()

	var rect struct{ X, Y, Width, Height float64 }
	b.Eval(fmt.Sprintf("(%s).getBoundingClientRect().toJSON()", element), &rect)
	for i := range times {
		for _, step := range []string{"mousePressed", "mouseReleased"} {
			b.Call(b.session, "Input.dispatchMouseEvent", map[string]any{
				"type":       step,
				"x":          rect.X + rect.Width/2,
				"y":          rect.Y + rect.Height/2,
				"button":     "left",
				"clickCount": i + 1,
			}, nil)
		}
	}
}
