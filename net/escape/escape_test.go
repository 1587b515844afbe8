package escape

import (
	"testing"
	"unicode"
)

func TestReplaceAndQuoteChangeOnlyUnsafeText(t *testing.T) {
	for _, tc := range []struct{ text, replaced, quoted string }{
		{"", "", ""},
		{`café "1"`, `café "1"`, `café "1"`},
		{"a\x1b[2J\n", "a\uFFFD[2J\uFFFD", `"a\x1b[2J\n"`},
		{"caf\xe9", "caf\uFFFD", `"caf\xe9"`},
		{"a\u00a0b", "a\uFFFDb", `"a\u00a0b"`},
	} {
		if got := Replace(tc.text, unicode.IsPrint); got != tc.replaced {
			t.Errorf("Replace(%q) = %q, want %q", tc.text, got, tc.replaced)
		}
		if got := Quote(tc.text, unicode.IsPrint); got != tc.quoted {
			t.Errorf("Quote(%q) = %q, want %q", tc.text, got, tc.quoted)
		}
	}
}

func TestCallerChoosesSafeCharacters(t *testing.T) {
	const text = "a\u00a0b" // a no-break space is graphic, but not printable

	if got := Replace(text, unicode.IsGraphic); got != text {
		t.Errorf("Replace returns %q, want %q", got, text)
	}
	if got := Quote(text, unicode.IsGraphic); got != text {
		t.Errorf("Quote returns %q, want %q", got, text)
	}
}
