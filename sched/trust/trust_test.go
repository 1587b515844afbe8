package trust

import "testing"

func TestInputMarkAdmitsNoOtherInput(t *testing.T) {
	registry := NewOwnTaskRegistry()
	defer registry.Close()
	registry.adjustLent(InputMark(1, 0, []byte("ls"), false), 1)

	if !registry.awaitMark(InputMark(1, 0, []byte("ls"), false)) {
		t.Error("the user's input is refused")
	}

	for difference, mark := range map[string]Mark{
		"task":   InputMark(2, 0, []byte("ls"), false),
		"offset": InputMark(1, 2, []byte("ls"), false),
		"text":   InputMark(1, 0, []byte("id"), false),
		"end":    InputMark(1, 0, []byte("ls"), true),
	} {
		if registry.awaitMark(mark) {
			t.Errorf("input with another %s passes for the user's", difference)
		}
	}
}
