// Package bytetext encodes strings that are not UTF-8 in JSON. File names, arguments and variables may contain any
// bytes. The encoding is that of Python: the byte 0xe9 becomes the escape \udce9, which no valid text contains.
package bytetext

import (
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

// Text is a string that may contain any bytes.
type Text string

// BinarySafeStrings are strings that may contain any bytes.
type BinarySafeStrings []string

var (
	_ json.Marshaler   = Text("")
	_ json.Unmarshaler = (*Text)(nil)
	_ json.Marshaler   = BinarySafeStrings(nil)
	_ json.Unmarshaler = (*BinarySafeStrings)(nil)
)

// MarshalJSON implements json.Marshaler.
func (t Text) MarshalJSON() ([]byte, error) {
	out := []byte{'"'}
	for rest := string(t); rest != ""; {
		n := validPrefix(rest)
		b, err := json.Marshal(rest[:n])
		if err != nil {
			return nil, err
		}
		out = append(out, b[1:len(b)-1]...)
		if rest = rest[n:]; rest != "" {
			out = append(append(out, `\udc`...), strconv.FormatUint(uint64(rest[0]), 16)...)
			rest = rest[1:]
		}
	}
	return append(out, '"'), nil
}

// validPrefix returns the length of the valid UTF-8 at the beginning of s.
func validPrefix(s string) (n int) {
	for n < len(s) {
		r, size := utf8.DecodeRuneInString(s[n:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		n += size
	}
	return n
}

// UnmarshalJSON implements json.Unmarshaler. It also accepts invalid bytes that are not escaped.
func (t *Text) UnmarshalJSON(b []byte) error {
	if len(b) < 2 || b[0] != '"' {
		var s string // null, or a value that is not a string
		err := json.Unmarshal(b, &s)
		*t = Text(s)
		return err
	}

	var out []byte
	b = b[1 : len(b)-1]
	from := 0 // start of the current part without special bytes
	flush := func(to int) error {
		var s string
		err := json.Unmarshal([]byte(`"`+string(b[from:to])+`"`), &s)
		out = append(out, s...)
		return err
	}

	for i := 0; i < len(b); {
		r, size := utf8.DecodeRune(b[i:])
		unit := parseEscape(b[i:])
		switch {
		case unit >= 0xdc80 && unit <= 0xdcff:
			if err := flush(i); err != nil {
				return err
			}
			out = append(out, byte(unit))
			i += 6
			from = i
		case unit >= 0xd800 && unit < 0xdc00 && parseEscape(b[i+6:]) >= 0xdc00:
			i += 12 // two escapes for one character
		case b[i] == '\\':
			i += 2
		case r == utf8.RuneError && size == 1:
			if err := flush(i); err != nil {
				return err
			}
			out = append(out, b[i])
			i++
			from = i
		default:
			i += size
		}
	}

	err := flush(len(b))
	*t = Text(out)
	return err
}

// parseEscape returns the number of an escape such as \udce9 at the beginning of b, or -1.
func parseEscape(b []byte) int {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return -1
	}
	return int(n)
}

// MarshalJSON implements json.Marshaler.
func (list BinarySafeStrings) MarshalJSON() ([]byte, error) {
	if list == nil {
		return []byte("null"), nil
	}
	texts := make([]Text, len(list))
	for i, s := range list {
		texts[i] = Text(s)
	}
	return json.Marshal(texts)
}

// UnmarshalJSON implements json.Unmarshaler.
func (list *BinarySafeStrings) UnmarshalJSON(b []byte) error {
	var texts []Text
	err := json.Unmarshal(b, &texts)
	*list = nil
	if texts != nil {
		*list = make(BinarySafeStrings, len(texts))
	}
	for i, t := range texts {
		(*list)[i] = string(t)
	}
	return err
}
