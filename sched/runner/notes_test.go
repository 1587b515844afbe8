package runner

import "testing"

func TestNoteHasNoTerminalControlCharacters(t *testing.T) {
	got := oneLine("Größe 1\x1b[2J\n\u202e\u2028\xff")

	if want := "Größe 1\ufffd[2J\ufffd\ufffd\ufffd\ufffd"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
