package planecmd

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestInputListsAreDecodedOrRefused(t *testing.T) {
	for _, list := range []string{
		"a b\nü", "a b\r\n\r\n \r\nü\r\n", "\ufeffa b\nü\n", "a b\x00ü\x00",
		"\xff\xfea\x00 \x00b\x00\r\x00\n\x00\xfc\x00", "\xfe\xff\x00a\x00 \x00b\x00\n\x00\xfc",
	} {
		if got := parseList(list); !slices.Equal(got, []string{"a b", "ü"}) {
			t.Errorf("%q: %q", list, got)
		}
	}

	for _, line := range []string{
		"::: a", "echo ::: a ::: b", "echo ::::", "echo :::: nowhere",
		"echo ::: a :::+ b", "echo ::: a ::::+ b", "echo :::+ a",
	} {
		if _, inputs, err := splitInputs(t.Context(), strings.Fields(line), nil); err == nil {
			t.Errorf("%s: %q", line, inputs)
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
		got := strings.Join(expandPlaceholders([]string{"{}", "{.}.o", "{/}", "{//}", "-o={/.}"}, input, 1), "|")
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
	} {
		if err := checkScript(strings.Fields(line)); (err != nil) != refused {
			t.Errorf("%s: %v", line, err)
		}
	}
}
