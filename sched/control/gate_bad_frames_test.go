package control

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// sendAndRead writes bytes to a connection and returns the next answer.
func sendAndRead(t *testing.T, conn net.Conn, text string) string {
	t.Helper()
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return readFrame(t, conn)
}

// readFrame returns the next answer, which is a frame.
func readFrame(t *testing.T, conn net.Conn) string {
	t.Helper()
	var head [4]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, binary.BigEndian.Uint32(head[:]))
	if _, err := io.ReadFull(conn, b); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// A client whose first messages are wrong learns what is wrong with them, before it has shown the token.
func TestMalformedFirstFramesAreExplained(t *testing.T) {
	gate := startGate(t, nil)
	frame := func(s string) string { return string(frameWithLength(len(s), s)) }
	// The token ends with a line break, as it does in its file.
	validMessage := `{"type": "GET_MEM", "key": "é", "token": "` + gate.token + `\r\n"}`
	conn := gate.connect()

	for _, tc := range []struct{ text, want string }{
		{frame(`{"type": "STATUS",}`), `not a JSON object: invalid character '}' looking for beginning of object key`},
		{frame(`{"type": "STATUS",}`), `at byte 19`},
		{frame(`[]`), `not a JSON object`},
		{frame(``), `not a JSON object: it is empty`},
		{frame(`{"type": "STATUS"}`), `permission denied`},
		{frame(validMessage), `"found":false`},
		{frame(`{"type": "GET_MEM", "key": "k"}`) + "\r\n", `"found":false`},
		{frame(`{}`), `"next":"` + framingAdvice}, // the line break is no part of a frame
	} {
		if got := sendAndRead(t, conn, tc.text); !strings.Contains(got, tc.want) {
			t.Errorf("%q: %s, want %s", tc.text, got, tc.want)
		}
	}

	lengthInRunes := string(frameWithLength(len([]rune(validMessage)), validMessage))
	if got := sendAndRead(t, gate.connect(), lengthInRunes); !strings.Contains(got, `it ends in the middle`) {
		t.Error(got)
	}

	for _, size := range []uint32{100, 0x105} { // the first looks like a text, the second like a long frame
		littleEndianConn := gate.connect()
		littleEndianConn.Write(binary.LittleEndian.AppendUint32(nil, size))
		littleEndianConn.SetDeadline(time.Now().Add(time.Minute))
		if got, _ := io.ReadAll(littleEndianConn); !strings.Contains(string(got), framingAdvice) {
			t.Errorf("little-endian %d: %s", size, got)
		}
	}
}

// A client that closes its sending half while it waits gets an error that says why.
func TestHalfClosedClientGetsExplanation(t *testing.T) {
	gate := startGate(t, nil)
	conn := gate.connect()
	conn.SetDeadline(time.Now().Add(time.Minute))
	text := `{"type": "CPU_TASK", "program": "x", "token": "` + gate.token + `"}`
	conn.Write(frameWithLength(len(text), text))
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got := readFrame(t, conn); !strings.Contains(got, `the client closed the connection`) {
		t.Error(got)
	}
}
