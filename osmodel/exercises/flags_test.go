package exercises

import (
	"strings"
	"testing"
)

func FuzzFlags(f *testing.F) {
	f.Add("# flags: --discipline rr --quantum=4\nP1 0 3\n")
	f.Add("\"#FLAGS : stray -- --holes 1, 2\";;\n# flags:")
	f.Fuzz(func(t *testing.T, text string) {
		for _, flag := range Flags(text) {
			if flag.Line < 1 || flag.Line > strings.Count(text, "\n")+1 {
				t.Errorf("%+v is on no line of the text", flag)
			}
		}
		if left := Flags(WithoutFlags(text)); left != nil {
			t.Errorf("WithoutFlags has left %+v", left)
		}
	})
}
