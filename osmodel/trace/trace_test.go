package trace

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestLines(t *testing.T) {
	got, err := Lines(strings.NewReader("# a title\nP1 0 24 # the long one\r\n\n  \tP2 0\t3\nlast"))
	want := []Line{{2, []string{"P1", "0", "24"}}, {4, []string{"P2", "0", "3"}}, {5, []string{"last"}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestLinesRejectsOversizedTrace(t *testing.T) {
	_, err := Lines(strings.NewReader(strings.Repeat("a ", MaxBytes)))
	var traceErr *Error
	if !errors.As(err, &traceErr) || traceErr.Line != 0 {
		t.Errorf("%v", err)
	}
}

func TestLineValidatesNumbersAndNames(t *testing.T) {
	line := Line{Number: 7}
	for _, tc := range []struct {
		word string
		low  int64
		want string
	}{
		{"12", 0, ""},
		{"-3", -20, ""},
		{"x", 0, `trace: line 7: size "x" is not a whole number`},
		{"1.5", 0, `trace: line 7: size "1.5" is not a whole number`},
		{"0", 1, "trace: line 7: size is 0, below 1"},
		{"9000000000000", 0, "trace: line 7: size is 9000000000000, above 1000000000000"},
		{"3.0", 3, ""},
		{"3,0", 3, ""},
		{"2.4E+01", 24, ""},
		{"2.45e1", 0, `trace: line 7: size "2.45e1" is not a whole number`},
		{"1.000", 0, `trace: line 7: size "1.000" can be read in two ways: write it without separators`},
		{"12,345", 0, `trace: line 7: size "12,345" can be read in two ways: write it without separators`},
		{"", 0, "trace: line 7: size is missing"},
	} {
		_, err := line.Number64(tc.word, "size", tc.low)
		if got := errorText(err); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.word, got, tc.want)
		}
	}

	for word, valid := range map[string]bool{
		"P1":                    true,
		"größer":                true,
		"a\x00":                 false,
		"\xff":                  false,
		strings.Repeat("x", 65): false,
	} {
		if _, err := line.Name(word, "process"); (err == nil) != valid {
			t.Errorf("%q: %v", word, err)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
