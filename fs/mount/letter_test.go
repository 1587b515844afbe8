package mount

import "testing"

func TestDriveLetter(t *testing.T) {
	for point, want := range map[string]string{
		"X:":       "X:",
		"x:":       "X:",
		`z:\`:      "Z:",
		"q:/":      "Q:",
		"":         "",
		"X":        "",
		"7:":       "",
		"XY:":      "",
		"/x":       "",
		`X:\drive`: "",
		"[:":       "",
	} {
		if got, ok := DriveLetter(point); got != want || ok != (want != "") {
			t.Errorf("%q is %q, %v; want %q", point, got, ok, want)
		}
	}
}
