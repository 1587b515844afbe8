package trace

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"unicode/utf16"
)

// Text reads a whole trace in any usual encoding, and returns it as UTF-8 with '\n' between lines. It accepts UTF-8 and
// UTF-16, with or without a byte order mark, and the line ends of Unix, Windows and old Macs. A row with line
// breaks in quoted cells becomes one line.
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

	text := string(data)
	if order := utf16Order(data); order != nil {
		text = fromUTF16(data, order)
	}
	text = strings.TrimPrefix(text, "\ufeff")
	return unwrapCells(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)), nil
}

// utf16Order returns the byte order of UTF-16, or nil if data has another encoding. Without a byte order mark it looks
// for zeros in every second byte, as in mostly Latin text.
func utf16Order(data []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		return binary.BigEndian
	}

	var zeros [2]int
	head := data[:min(len(data), 1000)&^1]
	for i, b := range head {
		if b == 0 {
			zeros[i%2]++
		}
	}

	switch threshold := len(head) / 4; {
	case zeros[1] > threshold && zeros[0] == 0:
		return binary.LittleEndian
	case zeros[0] > threshold && zeros[1] == 0:
		return binary.BigEndian
	}
	return nil
}

func fromUTF16(data []byte, order binary.ByteOrder) string {
	units := make([]uint16, 0, len(data)/2)
	for ; len(data) > 1; data = data[2:] {
		units = append(units, order.Uint16(data))
	}
	return string(utf16.Decode(units))
}
