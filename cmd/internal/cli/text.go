package cli

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// DecodeText returns the text of a file that a user has saved, without its byte order mark. If the mark is one of
// UTF-16, as PowerShell and spreadsheets write it, the text is converted to UTF-8. All other bytes pass unchanged.
//
// It is not for passwords and programs, whose bytes must stay as they are.
func DecodeText(saved string) string {
	text, _, _ := transform.String(newTextDecoder(), saved) // invalid UTF-16 becomes U+FFFD, so nothing fails
	return text
}

// TextReader is DecodeText for a stream.
func TextReader(saved io.Reader) io.Reader { return transform.NewReader(saved, newTextDecoder()) }

func newTextDecoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }
