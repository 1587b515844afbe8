package trace

import (
	"bytes"
	"io"
	"strings"
)

// Text reads a whole trace in UTF-8, and returns it with '\n' between lines. It accepts a byte order mark, and the line
// ends of Unix, Windows and old Macs. A row with line breaks in quoted cells becomes one line. The caller must decode
// UTF-16, which Text refuses.
func Text(r io.Reader) (string, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxBytes+1))
	if err != nil {
		return "", err
	}
	if len(data) > MaxBytes {
		return "", Errorf("longer than %d bytes", MaxBytes)
	}
	if bytes.HasPrefix(data, []byte("PK\x03\x04")) { // xlsx and ods are zip archives
		return "", Errorf("this is a workbook: save the sheet as CSV or text")
	}
	if bytes.Contains(data, []byte{0}) {
		return "", Errorf("this text has zero bytes, as in UTF-16: save it as UTF-8")
	}

	text := strings.TrimPrefix(string(data), "\ufeff")
	return unwrapCells(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)), nil
}
