package control

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"net"
	"slices"
	"time"
)

// writeAnswer writes an answer: a frame, or a line to a client that sends plain text.
func writeAnswer(conn net.Conn, answer map[string]any, plain bool) error {
	var text bytes.Buffer

	// Leave room for the length, which is known only after the encoding.
	if !plain {
		text.Write(make([]byte, 4))
	}

	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(answer); err != nil { // ends with a line break
		return err
	}

	b := text.Bytes()
	if !plain {
		b = b[:len(b)-1]
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	}

	for part := range slices.Chunk(b, partBytes) {
		conn.SetWriteDeadline(time.Now().Add(partTimeout))
		if _, err := conn.Write(part); err != nil {
			return err
		}
	}
	return nil
}
