package filepage

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// MatchSpelling returns a clean name as root has it. Unicode can write "ü" as one character or as two, and devices
// differ in which they send. An element changes only if it does not exist, and exactly one other spelling of it does.
func MatchSpelling(root *os.Root, name string) string {
	if !hasUnicodeVariants(name) {
		return name
	}
	found := "."
	for base := range strings.SplitSeq(name, "/") {
		found = path.Join(found, spellingIn(root, found, base))
	}
	return found
}

// MatchTargetSpelling is MatchSpelling for the new name of from. A rename may change the mere spelling.
func MatchTargetSpelling(root *os.Root, from, to string) string {
	if found := MatchSpelling(root, to); found != from {
		return found
	}
	return path.Join(path.Dir(from), path.Base(to))
}

func hasUnicodeVariants(name string) bool {
	return !norm.NFC.IsNormalString(name) || !norm.NFD.IsNormalString(name)
}

// spellingIn is MatchSpelling for one element. After an error it returns base, and the caller's own access tells the
// cause.
func spellingIn(root *os.Root, dir, base string) string {
	if !hasUnicodeVariants(base) {
		return base
	}
	if _, err := Lstat(root, path.Join(dir, base)); !errors.Is(err, fs.ErrNotExist) {
		return base
	}

	parent, err := root.OpenRoot(dir + "/.")
	if err != nil {
		return base
	}
	defer parent.Close()

	var found []string
	composed := norm.NFC.String(base)
	err = readNames(parent, func(name string, _ fs.FileMode) bool {
		if norm.NFC.String(name) == composed {
			found = append(found, name)
		}
		return len(found) < 2
	})
	if err != nil || len(found) != 1 {
		return base
	}
	return found[0]
}

// plainLetters has the letters that Unicode does not decompose, and one whose mark is no accent.
var plainLetters = strings.NewReplacer("ß", "ss", "æ", "ae", "œ", "oe", "ø", "o", "ł", "l", "đ", "d",
	"ı", "i", "ς", "σ", "и\u0306", "й")

// foldText returns a text without capitals and accents, for sorting and searching.
func foldText(text string) string {
	if text = strings.ToLower(text); utf8.RuneCountInString(text) == len(text) {
		return text
	}
	return norm.NFC.String(strings.Map(func(r rune) rune {
		if '\u0300' <= r && r <= '\u036f' { // the marks of other scripts are vowels, or make other letters
			return -1
		}
		return r
	}, plainLetters.Replace(norm.NFD.String(text))))
}
