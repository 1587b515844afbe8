package browser

import (
	"fmt"
	"time"
)

// LoseHeld breaks the connections of the answers that HoldAnswers holds. The server has handled their requests.
func (b *Browser) LoseHeld() {
	b.t.Helper()
	b.mu.Lock()
	held := b.held
	b.held = nil
	b.mu.Unlock()

	for _, id := range held {
		b.Call(b.session, "Fetch.failRequest", map[string]any{"requestId": id, "errorReason": "ConnectionReset"}, nil)
	}
}

// Block makes the requests for some addresses fail, instead of those of the last call. * stands for any text.
func (b *Browser) Block(patterns ...string) {
	b.t.Helper()
	b.Call(b.session, "Network.enable", nil, nil)
	b.Call(b.session, "Network.setBlockedURLs", map[string]any{"urls": append([]string{}, patterns...)}, nil)
}

// DoubleTap taps twice with a finger on the element that an expression returns, once it exists. The events carry their
// own times, so they are a double tap on a slow machine too.
func (b *Browser) DoubleTap(element string) {
	b.t.Helper()
	b.Wait(element, element)
	b.AwaitFrame()

	var rect struct{ X, Y, Width, Height float64 }
	b.Eval(fmt.Sprintf("(%s).getBoundingClientRect().toJSON()", element), &rect)
	points := map[string][]map[string]float64{
		"touchStart": {{"x": rect.X + rect.Width/2, "y": rect.Y + rect.Height/2}},
		"touchEnd":   {},
	}

	began := time.Now()
	for i, step := range []string{"touchStart", "touchEnd", "touchStart", "touchEnd"} {
		b.Call(b.session, "Input.dispatchTouchEvent", map[string]any{
			"type":        step,
			"touchPoints": points[step],
			"timestamp":   float64(began.UnixMilli()+int64(i)*60) / 1000,
		}, nil)
		b.AwaitFrame()
	}
}
