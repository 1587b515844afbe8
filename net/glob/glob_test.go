package glob

import (
	"path"
	"strings"
	"testing"
)

// The results are those of bash's [[ name == pattern ]].
func TestMatchAgreesWithAShell(t *testing.T) {
	for _, tc := range []struct{ pattern, matching, other string }{
		{"[!0-9]*", "app.log", "2026.log"},
		{"[^0-9]*", "app.log", "2026.log"},
		{"*.[!o][!k]", "a.go", "a.ok"},
		{"[a!]", "!", "b"},
		{`\[!a]`, "[!a]", "b"},
		{"[[]!a]", "[!a]", "b"},
		{`[!\]]x`, "ax", "]x"},
		{"[[:digit:]]*", "2026.log", "d]"},
		{"[![:upper:]_]x", "ax", "_x"},
		{"[[:space:][:digit:]]", " ", "a"},
		{"[:digit:]", "d", "1"},
		{"[!]]z", "az", "]z"},
		{"a.[!-]", "a.b", "a.-"},
		{"a.[!a-]", "a.b", "a.-"},
		{"[!-_]*", "a", "_a"},
		{"a.[[:punct:]]", "a.]", "a.b"},
		{"é[!é]", "ée", "éé"},
	} {
		for name, want := range map[string]bool{tc.matching: true, tc.other: false} {
			if got, err := Match(tc.pattern, name); got != want || err != nil {
				t.Errorf("%q against %q: %v, %v", tc.pattern, name, got, err)
			}
		}
	}
}

func TestLoneExclamationMarkInBracketsStaysValid(t *testing.T) {
	if got, err := Match("*[!]*", "Game [!].rom"); !got || err != nil {
		t.Error(got, err)
	}
}

func FuzzFromShell(f *testing.F) {
	for _, seed := range []string{"[!0-9]*", "[![:alpha:]]", `[\`, "[[:", `a\`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		pattern := strings.NewReplacer(`\`, `\\`, "[", `\[`, "*", `\*`, "?", `\?`).Replace(name)
		if got, err := path.Match(FromShell(pattern), name); !got || err != nil {
			t.Errorf("%q does not match its escaped form: %v", name, err)
		}
		if got := FromShell(name); !strings.Contains(name, "[") && got != name {
			t.Errorf("%q has become %q", name, got)
		}
	})
}
