package shell

import "testing"

func TestQuoteMakesOneLiteralWord(t *testing.T) {
	for text, want := range map[string]string{
		"":         `''`,
		"plain":    `'plain'`,
		`$HOME \*`: `'$HOME \*'`,
		"it's 'x'": `'it'\''s '\''x'\'''`,
	} {
		if got := Quote(text); got != want {
			t.Errorf("Quote(%q) = %s, want %s", text, got, want)
		}
	}
}
