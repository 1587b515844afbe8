// Package frozen classifies characters by Unicode 15.0, as Go 1.26 does, whichever compiler builds it.
//
// The tables of the standard library and of x/text change with the compiler. Peers must compute the same keys and
// results from the log, so replicated code and stored keys use this package instead. integration/rules tests that.
package frozen

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

// runeSet lists the bounds of half-open ranges in ascending order: a start, its end, the next start, and so on.
type runeSet []rune

func (s runeSet) has(r rune) bool {
	passed, _ := slices.BinarySearch(s, r+1)

	// r lies in a range if an odd number of bounds is at or below it.
	return passed%2 == 1
}

// IsAssigned reports whether r has a meaning. Later versions of Unicode assign further runes.
func IsAssigned(r rune) bool { return assigned.has(r) }

// IsPrint replaces unicode.IsPrint.
func IsPrint(r rune) bool { return assigned.has(r) && !unprintable.has(r) }

// IsLetterOrDigit replaces unicode.IsLetter and unicode.IsDigit.
func IsLetterOrDigit(r rune) bool { return lettersAndDigits.has(r) }

// foldRange adds delta to the runes first, first+stride, ..., last.
type foldRange struct{ first, last, stride, delta rune }

// foldTable lists ranges that are in ascending order and do not overlap.
type foldTable []foldRange

func (table foldTable) apply(r rune) rune {
	i, _ := slices.BinarySearchFunc(table, r, func(s foldRange, r rune) int { return cmp.Compare(s.last, r) })
	if i == len(table) || r < table[i].first || (r-table[i].first)%table[i].stride != 0 {
		return r
	}
	return r + table[i].delta
}

// Fold returns the first of the runes that differ from r only in case, but the lower-case one of ASCII letters.
func Fold(r rune) rune {
	switch {
	case r >= utf8.RuneSelf:
		return folds.apply(r)
	case 'A' <= r && r <= 'Z':
		return r + ('a' - 'A')
	}
	return r
}

// foldsAdded17 has the 58 runes that Unicode 17.0 folds, and 15.0 does not.
var foldsAdded17 = foldTable{
	{0x1c8a, 0x1c8a, 1, -1}, {0x1fd3, 0x1fd3, 1, 0x390 - 0x1fd3}, {0x1fe3, 0x1fe3, 1, 0x3b0 - 0x1fe3},
	{0xa7cb, 0xa7cb, 1, 0x264 - 0xa7cb}, {0xa7cd, 0xa7cf, 2, -1}, {0xa7d3, 0xa7d5, 2, -1}, {0xa7db, 0xa7db, 1, -1},
	{0xa7dc, 0xa7dc, 1, 0x19b - 0xa7dc}, {0xfb06, 0xfb06, 1, -1}, {0x10d70, 0x10d85, 1, -32},
	{0x16ebb, 0x16ed3, 1, -27},
}

// Fold17 is Fold by Unicode 17.0. It serves only to find the keys of releases up to 0.7.0 that were built with Go 1.27.
func Fold17(r rune) rune { return foldsAdded17.apply(Fold(r)) }

// FoldsDiffer reports whether Fold and Fold17 differ for a rune of text.
func FoldsDiffer(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf && foldsAdded17.apply(r) != r })
}

// Normalize applies a normal form, such as norm.NFC.String, to the runs of assigned runes in text. Unicode never
// changes the normal forms of those, so the result is the same with any later table.
func Normalize(form func(string) string, text string) string {
	var b strings.Builder
	start := 0
	for i, r := range text {
		if !IsAssigned(r) {
			b.WriteString(form(text[start:i]))
			b.WriteRune(r)
			start = i + utf8.RuneLen(r)
		}
	}
	return b.String() + form(text[start:])
}
