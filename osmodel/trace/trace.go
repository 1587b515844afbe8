// Package trace reads the plain text that all simulators accept: lines of words.
//
// Words are separated by white space, commas or semicolons. '#' starts a comment that ends with the line. Empty lines
// are skipped. Read accepts problems in the forms in which editors and spreadsheets save them: see Text, Form and
// Number64. Text with two possible meanings is an error. Errors in a trace are of type *Error and have the number of
// the line. A trace may have at most MaxBytes.
package trace

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxBytes is the length of the longest trace, and MaxNumber the largest number in one.
const (
	MaxBytes  = 16 << 20
	MaxNumber = 1_000_000_000_000
)

// Line is a line that has words.
type Line struct {
	Number int // from 1
	Words  []string
}

// Error is a mistake in a trace.
type Error struct {
	Line   int // from 1; 0: the trace as a whole
	Detail string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return "trace: " + e.Detail
	}
	return fmt.Sprintf("trace: line %d: %s", e.Line, e.Detail)
}

// Errorf returns an *Error about the whole trace.
func Errorf(format string, args ...any) error { return &Error{Detail: fmt.Sprintf(format, args...)} }

// Errorf returns an *Error about l.
func (l Line) Errorf(format string, args ...any) error {
	return &Error{l.Number, fmt.Sprintf(format, args...)}
}

var (
	wholeDecimal = regexp.MustCompile(`^([+-]?\d+)[.,]0{1,2}$`)       // 3.0 and 3,0
	thousands    = regexp.MustCompile(`^[+-]?\d{1,3}([.,'’]\d{3})+$`) // 1.000: 1 here, 1000 there
	exponent     = regexp.MustCompile(`^[+-]?\d+([.,]\d+)?[eE][+-]?\d+$`)
)

// Decimal reports whether a word is a whole number with a decimal comma, such as "3,0".
func Decimal(word string) bool {
	return strings.Contains(word, ",") && wholeDecimal.MatchString(ungroupDigits(word))
}

// Number64 reads a whole number from low to MaxNumber. It accepts the forms of spreadsheets, such as 3.0, 3,0,
// 1 200 and 2.4E+01. Errors name the number with what.
func (l Line) Number64(word, what string, low int64) (int64, error) {
	word = ungroupDigits(word)
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		n, err = parseSpreadsheetInt(word)
	}

	switch {
	case word == "":
		return 0, l.Errorf("%s is missing", what)
	case err != nil && thousands.MatchString(word):
		return 0, l.Errorf("%s %q can be read in two ways: write it without separators", what, word)
	case err != nil:
		return 0, l.Errorf("%s %q is not a whole number", what, word)
	case n < low:
		return 0, l.Errorf("%s is %d, below %d", what, n, low)
	case n > MaxNumber:
		return 0, l.Errorf("%s is %d, above %d", what, n, int64(MaxNumber))
	}
	return n, nil
}

// parseSpreadsheetInt reads a whole number that was written as a decimal fraction or with an exponent.
func parseSpreadsheetInt(word string) (int64, error) {
	if m := wholeDecimal.FindStringSubmatch(word); m != nil {
		return strconv.ParseInt(m[1], 10, 64)
	}
	if exponent.MatchString(word) {
		f, err := strconv.ParseFloat(strings.Replace(word, ",", ".", 1), 64)
		if err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
			return int64(f), nil
		}
	}
	return 0, strconv.ErrSyntax
}

// Name checks a name: it must be printable and have at most 64 bytes.
func (l Line) Name(word, what string) (string, error) {
	switch {
	case word == "":
		return "", l.Errorf("%s is missing", what)
	case len(word) > 64:
		return "", l.Errorf("%s %.16q... is longer than 64 bytes", what, word)
	case !utf8.ValidString(word):
		return "", l.Errorf("%s %q is not UTF-8: save the file as UTF-8", what, word)
	case strings.ContainsFunc(word, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }):
		return "", l.Errorf("%s %q is not printable", what, word)
	}
	return word, nil
}
