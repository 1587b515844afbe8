package glob

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// class is a named set of characters, with the members that it has in the UTF-8 locales of glibc.
type class struct {
	name  string
	ascii string          // its members in ASCII, as path.Match reads them. No slash is spelt: restic splits there
	has   func(rune) bool // for all other characters
}

var classes = []class{
	{"[:alnum:]", "0-9A-Za-z", isAlpha},
	{"[:alpha:]", "A-Za-z", isAlpha},
	{"[:ascii:]", "\x01-\x7f", isNone},
	{"[:blank:]", " \t", isBlank},
	{"[:cntrl:]", "\x01-\x1f\x7f", isControl},
	{"[:digit:]", "0-9", isNone},
	{"[:graph:]", "!-~", isGraph},
	{"[:lower:]", "a-z", isLower},
	{"[:print:]", " -~", isPrint},
	{"[:punct:]", "!-.:-@[-`{-~", isPunct},
	{"[:space:]", " \t-\r", isSpace},
	{"[:upper:]", "A-Z", isUpper},
	{"[:word:]", "0-9A-Z_a-z", isAlpha},
	{"[:xdigit:]", "0-9A-Fa-f", isNone},
}

// members returns all members of the class, as ranges.
func (c class) members() string {
	text := []rune(c.ascii)
	for r := rune(utf8.RuneSelf); r <= unicode.MaxRune; r++ {
		if !c.has(r) {
			continue
		}

		first := r
		for c.has(r + 1) {
			r++
		}
		text = append(text, first, '-', r)
	}
	return string(text)
}

// membersFor returns enough members to match one name. All of them would be hundreds of ranges for each match.
func (c class) membersFor(name string) string {
	return c.ascii + strings.Map(func(r rune) rune {
		if r < utf8.RuneSelf || !c.has(r) {
			return -1
		}
		return r
	}, name)
}

func isNone(rune) bool { return false }

// isAlpha includes the digits of other scripts, because POSIX allows only 0 to 9 in [:digit:].
func isAlpha(r rune) bool {
	return unicode.In(r, unicode.L, unicode.Nl, unicode.Nd, unicode.Other_Alphabetic)
}

func isLower(r rune) bool {
	return unicode.In(r, unicode.Ll, unicode.Other_Lowercase) || unicode.ToUpper(r) != r
}

func isUpper(r rune) bool {
	return unicode.In(r, unicode.Lu, unicode.Other_Uppercase) || unicode.ToLower(r) != r
}

// isBlank leaves out the spaces that allow no line break.
func isBlank(r rune) bool {
	return unicode.Is(unicode.Zs, r) && !strings.ContainsRune("\u00a0\u2007\u202f", r)
}

func isSpace(r rune) bool   { return isBlank(r) || unicode.In(r, unicode.Zl, unicode.Zp) }
func isControl(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) }
func isPrint(r rune) bool   { return unicode.IsGraphic(r) || unicode.In(r, unicode.Cf, unicode.Co) }
func isGraph(r rune) bool   { return isPrint(r) && !isSpace(r) }
func isPunct(r rune) bool   { return isGraph(r) && !isAlpha(r) }
