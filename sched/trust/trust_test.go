package trust

import "testing"

func TestAMarkAdmitsNoOtherInput(t *testing.T) {
	r := NewRegistry()
	defer r.Close()
	r.lend(OfInput(1, 0, []byte("ls"), false), 1)
	if !r.await(OfInput(1, 0, []byte("ls"), false)) {
		t.Error("the user's input is refused")
	}
	for difference, m := range map[string]Mark{
		"task":   OfInput(2, 0, []byte("ls"), false),
		"offset": OfInput(1, 2, []byte("ls"), false),
		"text":   OfInput(1, 0, []byte("id"), false),
		"end":    OfInput(1, 0, []byte("ls"), true),
	} {
		if r.await(m) {
			t.Errorf("input with another %s passes for the user's", difference)
		}
	}
}
