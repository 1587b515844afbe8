package draw

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"testing"
)

func TestPicturesAreWellFormed(t *testing.T) {
	picture := Picture{Width: 100, Height: 50}
	picture.Box(0, 0, 40, 20, Colour(-1), `<&"evil">`)
	picture.Text(1, 2, "start", 12, Ink, "a\x00b\x1b <tag>")
	picture.Arrow(0, 0, 10, 10, Alarm, 1)
	picture.Circle(5, 5, 20, Good, "P1")

	var b bytes.Buffer
	if _, err := picture.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	decoder := xml.NewDecoder(&b)
	for {
		if _, err := decoder.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func TestFitTextTruncatesToWidth(t *testing.T) {
	for _, tc := range []struct {
		words string
		width float64
		want  string
	}{{"P1", 40, "P1"}, {"P1", 5, ""}, {"P123", 19, "P1"}, {"editor", 30, "ed…"}, {"", 100, ""}} {
		if got := fitText(tc.words, tc.width); got != tc.want {
			t.Errorf("%q in %v: %q, want %q", tc.words, tc.width, got, tc.want)
		}
	}
}
