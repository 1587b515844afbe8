package cli

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOnlyAByteOrderMarkChangesAText(t *testing.T) {
	const repeats = 2000 // more than the decoder's buffers hold
	for _, c := range []struct{ name, mark, saved, want string }{
		{"empty", "", "", ""},
		{"only a mark", "\xff\xfe", "", ""},
		{"UTF-8", "", "Юля\r\n", "Юля\r\n"},
		{"marked UTF-8", "\ufeff", "Юля\xff", "Юля\xff"},
		{"little endian", "\xff\xfe", "\x2e\x04\x3d\xd8\x00\xde", "Ю😀"},
		{"big endian", "\xfe\xff", "\x04\x2e\xd8\x3d\xde\x00", "Ю😀"},
		{"UTF-16 without a mark", "", "a\x00b\x00", "a\x00b\x00"},
		{"Windows-1251", "", "\xde\xeb\xff", "\xde\xeb\xff"},
	} {
		saved := c.mark + strings.Repeat(c.saved, repeats)
		want := strings.Repeat(c.want, repeats)

		if got := DecodeText(saved); got != want {
			t.Errorf("%s: got %.20q, want %.20q", c.name, got, want)
		}
		got, err := io.ReadAll(TextReader(iotest.OneByteReader(strings.NewReader(saved))))
		if err != nil || string(got) != want {
			t.Errorf("%s as a stream: got %.20q, %v, want %.20q", c.name, got, err, want)
		}
	}
}
