package meta

import (
	"strings"
	"unicode/utf8"

	"dfs/net/frozen"
)

// FoldCase returns the fold of a name: names that differ only in case have the same fold. It uses simple case folding,
// rune by rune, like Windows. Invalid UTF-8 does not change. A name of lower-case letters is its own fold.
//
// Folds are part of the format, because the keys of dentries contain their hashes. A test ensures that they never
// change.
func FoldCase(name string) string { return foldBy(frozen.Fold, name) }

// foldBy returns name with foldRune applied to each valid rune.
func foldBy(foldRune func(rune) rune, name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf || ('A' <= r && r <= 'Z') }) {
		return name
	}
	b := make([]byte, 0, len(name)+8)
	for i := 0; i < len(name); {
		r, n := utf8.DecodeRuneInString(name[i:])
		if r == utf8.RuneError && n == 1 {
			b = append(b, name[i])
		} else {
			b = utf8.AppendRune(b, foldRune(r))
		}
		i += n
	}
	return string(b)
}
