package frozen

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"unicode"
)

func TestTablesNeverChange(t *testing.T) {
	const want = 0x3440131b
	tables := fmt.Append(nil, assigned, unprintable, lettersAndDigits, folds, foldsAdded17)
	if sum := crc32.ChecksumIEEE(tables); sum != want {
		t.Errorf("the sum is %#x, want %#x: the tables are part of the format", sum, want)
	}
}

// compilerFold is the fold of releases up to 0.7.0.
func compilerFold(r rune) rune {
	first := r
	for next := unicode.SimpleFold(r); next != r; next = unicode.SimpleFold(next) {
		first = min(first, next)
	}
	if first <= unicode.MaxASCII {
		return unicode.ToLower(first)
	}
	return first
}

// Each compiler checks the part of the tables that its Unicode version shares with them.
func TestTablesAgreeWithTheCompiler(t *testing.T) {
	fold := map[string]func(rune) rune{"15.0.0": Fold, "17.0.0": Fold17}[unicode.Version]
	for r := range unicode.MaxRune + 1 {
		if fold != nil && fold(r) != compilerFold(r) {
			t.Fatalf("%U folds to %U, want %U", r, fold(r), compilerFold(r))
		}
		if FoldsDiffer(string(r)) != (Fold(r) != Fold17(r)) {
			t.Fatalf("FoldsDiffer is wrong for %U", r)
		}
		if !IsAssigned(r) && unicode.Version != "15.0.0" {
			continue
		}
		if IsAssigned(r) == unicode.Is(unicode.Cn, r) || IsPrint(r) != unicode.IsPrint(r) ||
			IsLetterOrDigit(r) != (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			t.Fatalf("%U has the wrong class", r)
		}
	}
}

// Stored hashes of passwords depend on strings.TrimSpace. If this test fails, they need a function of this package.
func TestUnicodeSpacesAreUnchanged(t *testing.T) {
	const spaces = "\t\n\v\f\r \u0085\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a" +
		"\u2028\u2029\u202f\u205f\u3000"
	for r := range unicode.MaxRune + 1 {
		if unicode.IsSpace(r) != strings.ContainsRune(spaces, r) {
			t.Errorf("%U has changed", r)
		}
	}
}

func TestNormalizeSkipsUnassignedRunes(t *testing.T) {
	addBrackets := func(s string) string { return "[" + s + "]" }
	if got, want := Normalize(addBrackets, "ä\xff\U000105d2\u0307"), "[ä\xff]\U000105d2[\u0307]"; got != want {
		t.Errorf("%+q, want %+q", got, want)
	}
}
