package glob

import (
	"os/exec"
	"path"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"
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
		{"*[-_]old", "a-old", "a.old"},
		{"*[_-]old", "a_old", "a.old"},
		{"[]a]", "]", "b"},
		{"[a-c-e]", "-", "d"},
		{"[--0]", ".", "1"},
		{"[![:alnum:]]*", "_old", "Ärzte"},
		{"[[:upper:]][[:lower:]]*", "Ärzte", "ärzte"},
		{"[[:alpha:]-z]", "-", "1"},
		{"[[:word:]]", "é", "-"},
		{"[![:ascii:]]", "é", "e"},
	} {
		for name, want := range map[string]bool{tc.matching: true, tc.other: false} {
			if got, err := Match(tc.pattern, name); got != want || err != nil {
				t.Errorf("%q against %q: %v, %v", tc.pattern, name, got, err)
			}
			if got, err := path.Match(FromShell(tc.pattern), name); got != want || err != nil {
				t.Errorf("the translation of %q against %q: %v, %v", tc.pattern, name, got, err)
			}
		}
	}
}

func TestClassesAgreeWithBash(t *testing.T) {
	const script = `for char in "${@:2}"; do [[ $char == $1 ]] && printf %s "$char"; done; true`
	bash := func(pattern, chars string) (string, error) {
		cmd := exec.Command("bash", append([]string{"-c", script, "bash", pattern}, strings.Split(chars, "")...)...)
		cmd.Env = []string{"LC_ALL=C.UTF-8"}
		out, err := cmd.Output()
		return string(out), err
	}
	if out, _ := bash("?", "é"); out != "é" || runtime.GOOS != "linux" {
		t.Skip("no bash with the locale C.UTF-8 of Linux")
	}

	chars := "ÄäßǅªЖж中あ한٣²Ⅷⓐि€«—😀\u0085\u00a0\u00ad\u0301\u0378\u2003\u2007\u200b\u2028\u202f\u3000\ue000\ufffd"
	for char := rune(1); char < utf8.RuneSelf; char++ {
		if char != '/' {
			chars += string(char)
		}
	}

	for _, c := range classes {
		pattern := "[" + c.name + "]"
		members, err := bash(pattern, chars)
		if err != nil {
			t.Fatal(err)
		}

		translated := FromShell(pattern)
		for _, char := range chars {
			want := strings.ContainsRune(members, char)
			if got, err := Match(pattern, string(char)); got != want || err != nil {
				t.Errorf("%s against %U: got %v, %v, want %v", pattern, char, got, err, want)
			}
			if got, err := path.Match(translated, string(char)); got != want || err != nil {
				t.Errorf("the translation of %s against %U: got %v, %v, want %v", pattern, char, got, err, want)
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
