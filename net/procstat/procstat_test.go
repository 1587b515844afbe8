package procstat

import (
	"testing"
	"time"
)

const fieldsAfterName = " S 1 77 77 0 -1 4194560 900 0 3 0 120 30 7 3 20 0 4 0 5012 9000 600 18446744073709551615 " +
	"1 1 0 0 0 256 0 0 0 0 0 0 17 1 0 0 0 0 0 0 0 0 0 0 0 0 9\n"

func TestParseHandlesAnyProcessName(t *testing.T) {
	want := Stat{
		State:      'S',
		CPU:        1500 * time.Millisecond,
		ChildCPU:   100 * time.Millisecond,
		StartTicks: 5012,
		Pending:    256,
		ExitCode:   9,
	}

	for _, name := range []string{"sh", "", "Web Content", "a) Z 1 (b", "two\nlines"} {
		got, err := parse([]byte("77 (" + name + ")" + fieldsAfterName))
		if err != nil || got != want {
			t.Errorf("%q: got %+v, %v", name, got, err)
		}
	}
}

func TestIncompleteTextIsRefused(t *testing.T) {
	for _, text := range []string{"", "77 (sh", "77 (sh) S 1 77", fieldsAfterName} {
		if got, err := parse([]byte(text)); err == nil {
			t.Errorf("%q gives %+v", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("sh")
	f.Add(") (")

	want, _ := parse([]byte("77 (sh)" + fieldsAfterName))
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parse([]byte(text)) // must not panic

		got, err := parse([]byte("77 (" + text + ")" + fieldsAfterName))
		if err != nil || got != want {
			t.Errorf("the name %q gives %+v, %v", text, got, err)
		}
	})
}
