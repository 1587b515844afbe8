package browser

// Type presses a key for each character of text. A tab moves the focus.
func (b *Browser) Type(text string) {
	b.t.Helper()
	for _, c := range text {
		key := map[string]any{"type": "keyDown", "key": string(c), "text": string(c)}
		if c == '\t' {
			key = map[string]any{"type": "keyDown", "key": "Tab", "windowsVirtualKeyCode": 9}
		}
		b.Call(b.session, "Input.dispatchKeyEvent", key, nil)
		b.Call(b.session, "Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": key["key"]}, nil)
	}
}
