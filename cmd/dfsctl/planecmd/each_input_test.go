package planecmd

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestInputListsAreDecodedOrRefused(t *testing.T) {
	for _, list := range []string{
		"a b\nü", "a b\r\n\r\n \r\nü\r\n", "\ufeffa b\nü\n", "a b\x00ü\x00", "a b\r\rü\r",
		"\xff\xfea\x00 \x00b\x00\r\x00\n\x00\xfc\x00", "\xfe\xff\x00a\x00 \x00b\x00\n\x00\xfc",
	} {
		if got := parseList(list); !slices.Equal(got, []string{"a b", "ü"}) {
			t.Errorf("%q: %q", list, got)
		}
	}

	if got := parseList("a\rb\n"); !slices.Equal(got, []string{"a\rb"}) {
		t.Errorf("a name with CR is read as %q", got)
	}

	if got, want := parseList("\ufeffa\x00a\x00"), []string{"\ufeffa", "a"}; !slices.Equal(got, want) {
		t.Errorf("a list with zero bytes is read as %q, want %q", got, want)
	}

	thousand := strings.Repeat(" x", 1000)
	for _, line := range []string{
		"::: a", "echo ::::", "echo :::: nowhere", "echo ::: a ::::+ nowhere", "echo :::+ a",
		"echo ::: a :::", "echo ::: ::: a", "echo ::: a b :::+ c", "echo ::: a :::+ b c",
		"echo ::: a b :::" + thousand + " :::" + thousand,
	} {
		_, lists, err := listReader{}.splitInputs(t.Context(), strings.Fields(line))
		if err == nil {
			_, err = combine(lists)
		}
		if err == nil {
			t.Errorf("%.40s is accepted", line)
		}
	}
}

// A saved list gives the same inputs again.
func FuzzList(f *testing.F) {
	for _, list := range []string{"a\nb", "a\nb\x00c\r\x00 ", "\x00\xff\xfea", "\n\ufeffa", "\xff\xfe\x00"} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		inputs := parseList(list)
		if reparsed := parseList(formatList(inputs)); !slices.Equal(reparsed, inputs) {
			t.Errorf("%q, then %q", inputs, reparsed)
		}
	})
}

func TestPlaceholdersExpandButNotInShellScripts(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("-r.x", nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for input, want := range map[string]string{
		"d/a b.tar.gz": "d/a b.tar.gz|d/a b.tar.o|a b.tar.gz|d|-o=a b.tar",
		"d.e/.rc":      "d.e/.rc|d.e/.rc.o|.rc|d.e|-o=.rc",
		"/{.}\xff":     "/{.}\xff|/{.o|{.}\xff|/|-o={",
		"d/album/":     "d/album/|d/album/.o||d|-o=",
		"-r.x":         "./-r.x|./-r.o|./-r.x|.|-o=-r",
		"-5":           "-5|-5.o|-5|.|-o=-5", // no file
	} {
		words := []string{"{}", "{.}.o", "{/}", "{//}", "-o={/.}"}
		got := strings.Join(oneList.expand(words, []string{input}, 1), "|")
		if got != want {
			t.Errorf("%q: %q, want %q", input, got, want)
		}
	}

	for line, refused := range map[string]bool{
		"sh -c cat<{}":           true,
		"nice /bin/bash -ec {.}": true,
		"sh -c cat sh {}":        false,
		"gzip -c {}":             false,
		"bash -c -- {}":          true,
		"bash -Ec {}":            true,
		"bash -ceo pipefail {}":  true,
		"sh -c -e cat {}":        false,
		"sh -co":                 false,
		"sh -c {1.}":             true,
		"sh -c cat>{#}":          false,
		"bash -c ${1/.}":         false,
		"sh -c cat<{2}":          true,
		"sh -c cat<{-1/}":        true,
		"sh -c x{3}":             false,
		"sh -c ${2} sh {1} {2}":  false,
	} {
		if err := (placeholderSyntax{lists: 2}).checkScript(strings.Fields(line)); (err != nil) != refused {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// A word keeps its text unless it has a placeholder, and no number of a list is out of range.
func FuzzPlaceholders(f *testing.F) {
	for _, word := range []string{"{}", "a{2.}{-2}", "${1}", "{3}", "{-3}", "{-99999999999999999999}", "${}"} {
		f.Add(word)
	}
	f.Fuzz(func(t *testing.T, word string) {
		syntax := placeholderSyntax{lists: 2}

		got := syntax.expand([]string{word}, []string{"a", "b"}, 1)

		if isKept := slices.Equal(got, []string{word}); isKept == syntax.has(anyPlaceholder, word) {
			t.Errorf("%q becomes %q", word, got)
		}
	})
}
