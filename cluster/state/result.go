package state

import (
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"

	"dfs/net/fault"
	"dfs/net/frozen"
	"dfs/net/wire"
)

// resultMax is the most bytes of an error's operation, and of its detail, in a result.
const resultMax = 512

// EncodeResult encodes the result of a proposal: a payload, or an error with kind, operation and detail. Results are
// stored in the state, so the texts of errors from applying a proposal are part of the format.
func EncodeResult(payload []byte, err error) []byte {
	if err == nil {
		return append([]byte{0}, payload...)
	}
	op := "apply"
	detail := err.Error()
	if f, ok := errors.AsType[*fault.Error](err); ok {
		op = f.Op
		detail = f.Detail
		if f.Err != nil {
			if detail != "" {
				detail += ": "
			}
			detail += f.Err.Error()
		}
	}

	b := []byte{1, byte(fault.KindOf(err))}
	b = wire.AppendString(b, clip(op))
	return wire.AppendString(b, clip(freezeQuotes(detail)))
}

// freezeQuotes escapes the runes that %q escapes in Go 1.26. Later compilers know more runes, and print them.
func freezeQuotes(text string) string {
	var b strings.Builder
	quoted := false
	copiedUpTo := 0
	for i, r := range text {
		quoted = quoted || r == '"' // up to the end, because a bare name may contain a single quotation mark
		if quoted && !frozen.IsAssigned(r) {
			b.WriteString(text[copiedUpTo:i])
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
			copiedUpTo = i + utf8.RuneLen(r)
		}
	}
	return b.String() + text[copiedUpTo:]
}

// DecodeResult returns the payload of a result, or its error with the original kind.
func DecodeResult(b []byte) ([]byte, error) {
	if len(b) == 0 {
		return nil, fault.New("decode result", fault.Invalid, "empty")
	}
	if b[0] == 0 {
		return b[1:], nil
	}
	d := wire.NewReader(b[1:])
	e := &fault.Error{Kind: fault.Kind(d.Byte()), Op: d.String(resultMax), Detail: d.String(resultMax)}
	if err := d.Done(); err != nil || b[0] != 1 {
		return nil, fault.New("decode result", fault.Invalid, "%d bytes", len(b))
	}
	return nil, e
}

func clip(s string) string {
	if len(s) <= resultMax {
		return s
	}
	s = s[:resultMax]
	for !utf8.ValidString(s) && len(s) > resultMax-utf8.UTFMax {
		s = s[:len(s)-1]
	}
	return s
}
