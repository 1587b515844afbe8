package winfsp

import (
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func TestNamesRoundTripThroughWindowsEscaping(t *testing.T) {
	for name, want := range map[string]string{
		"plain.txt":      "plain.txt",
		".hidden":        ".hidden", // a leading dot needs no replacement
		"a b":            "a b",
		"日本":             "日本",
		"a:b":            "a\uf03ab",
		`<>:"\|?*`:       "\uf03c\uf03e\uf03a\uf022\uf05c\uf07c\uf03f\uf02a",
		"tab\tnew\n\x01": "tab\uf009new\uf00a\uf001",
		"dots...":        "dots..\uf02e",
		"space ":         "space\uf020",
		"...":            "..\uf02e",
		"CON":            "\uf043ON",
		"con.txt":        "\uf063on.txt",
		"Nul.tar.gz":     "\uf04eul.tar.gz",
		"nul .x":         "\uf06eul .x",
		"com1":           "\uf063om1",
		"LPT9.log":       "\uf04cPT9.log",
		"COM¹":           "\uf043OM¹",
		"conin$":         "\uf063onin$",
		"aux:stream":     "\uf061ux\uf03astream",
		"com":            "com",
		"com10":          "com10",
		"console":        "console",
		"acon":           "acon",
		"\xff\xfe":       "\uf0ff\uf0fe",
		"a\xc3":          "a\uf0c3",
		"\uf03a":         "\uf0ef\uf080\uf0ba", // the character itself, not a colon
		"\uf100":         "\uf100",
		"x\xed\xa0\x80":  "x\uf0ed\uf0a0\uf080", // half of a surrogate pair
	} {
		got := toWindows(name)
		if got != want {
			t.Errorf("%q became %q, want %q", name, got, want)
		}
		if decoded, ok := fromWindows(got); !ok || decoded != name {
			t.Errorf("%q came back as %q, %v", name, decoded, ok)
		}
	}
}

// WinFsp restores replaced characters itself, and with \\?\ a program may ask for any name.
func TestFromWindowsAcceptsUnescapedNames(t *testing.T) {
	for _, name := range []string{"a:b", "what?", "CON", "trailing.", "trailing ", "con:x?", "tab\t"} {
		if decoded, ok := fromWindows(name); !ok || decoded != name {
			t.Errorf("%q became %q, %v", name, decoded, ok)
		}
	}
}

func TestFromWindowsRejectsNeedlessEscapes(t *testing.T) {
	for _, escaped := range []string{
		"\uf041",       // an A needs no replacement
		"\uf000",       // a zero byte
		"a\uf02fb",     // a slash
		"a\uf02e.txt",  // a dot that is not the last character
		"a\uf020b",     // a space that is not the last character
		"x\uf043ON",    // not a device
		"\uf0c3\uf0a4", // two bytes that are an ä
	} {
		if name, ok := fromWindows(escaped); ok {
			t.Errorf("%q became %q", escaped, name)
		}
	}
}

func FuzzNames(f *testing.F) {
	for _, s := range []string{"a:b", "CON", "x.", "\uf03a", "\xff", "com1 .x", "\uf0ef\uf080\uf0ba"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if s == "" || len(s) > 255 || strings.ContainsAny(s, "/\x00") {
			return
		}
		escaped := toWindows(s)
		if decoded, ok := fromWindows(escaped); !ok || decoded != s {
			t.Fatalf("%q became %q, and that became %q, %v", s, escaped, decoded, ok)
		}

		units := utf16.Encode([]rune(escaped))
		if !utf8.ValidString(escaped) || len(units) > 255 || strings.ContainsAny(escaped, "<>:\"\\|?*") ||
			strings.HasSuffix(escaped, ".") || strings.HasSuffix(escaped, " ") || isDeviceName(escaped) {
			t.Fatalf("%q became %q, which Windows does not allow", s, escaped)
		}
		// The other direction: a valid name on Windows becomes the same name again.
		if name, ok := fromWindows(s); ok && toWindows(name) != escape(s, false) {
			t.Fatalf("%q became %q, and that became %q", s, name, toWindows(name))
		}

		// WinFsp restores reserved and control characters.
		fromWinFsp := strings.Map(func(r rune) rune {
			if c := r - privateUseFirst; privateUseFirst <= r && r <= privateUseLast &&
				((0 < c && c < ' ') || (c < 0x80 && c > 0 && strings.ContainsRune(reservedChars, c))) {
				return c
			}
			return r
		}, escaped)

		if decoded, ok := fromWindows(fromWinFsp); !ok || decoded != s {
			t.Fatalf("%q became %q, WinFsp returned %q, and that became %q, %v", s, escaped, fromWinFsp, decoded, ok)
		}
	})
}
