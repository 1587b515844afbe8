package control

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"

	"dfs/net/fault"
)

// readAllMessages returns the messages that the gate's reader finds in text, as JSON, and its last error.
func readAllMessages(t testing.TB, text []byte) (messages []string, err error) {
	serverEnd, clientEnd := net.Pipe()
	go func() {
		clientEnd.Write(text)
		clientEnd.Close()
	}()
	defer serverEnd.Close()

	reader := &jsonRequestStreamReader{
		conn:       serverEnd,
		in:         bufio.NewReader(serverEnd),
		largeSlots: make(chan struct{}, largeMessagesMax),
	}

	for {
		request, err := reader.read(true, false)
		if err != nil {
			return messages, err
		}
		if request.parseErr != nil {
			messages = append(messages, fault.KindOf(request.parseErr).String())
			continue
		}
		messages = append(messages, string(compactJSON(request.values)))
	}
}

// The reader accepts JSON as people type it: with or without frames, line breaks and a byte order mark.
func TestReaderAcceptsFramedAndUnframedJSON(t *testing.T) {
	frame := func(s string) string { return string(frameWithLength(len(s), s)) }
	const byteOrderMark = "\uFEFF"
	for _, tc := range []struct {
		text string
		want []string
		kind fault.Kind
	}{
		{"{\"a\": 1}\r\n{\"b\": 2}\r\n", []string{`{"a":1}`, `{"b":2}`}, fault.Other},
		{byteOrderMark + `{"a": 1}{"b": 2} {"c": "}{\"\\"}`, []string{`{"a":1}`, `{"b":2}`, `{"c":"}{\"\\"}`},
			fault.Other},
		{"{\n  \"a\": [\n    {}\n  ]\n}\n", []string{`{"a":[{}]}`}, fault.Other},
		{`{"a": }{"b": 1}`, []string{"unsupported", `{"b":1}`}, fault.Other},
		{"POST / HTTP/1.1\r\n\r\n{\"type\": \"CPU_TASK\"}", nil, fault.Unsupported},
		{`{"a": 1} [{"b": 2}]`, []string{`{"a":1}`}, fault.Unsupported},
		{`{"a": 1`, nil, fault.Other},
		{frame(byteOrderMark+"{\"a\": 1}\r\n") + frame(`{"b": 2}{"c": 3}`),
			[]string{`{"a":1}`, `{"b":2}`, `{"c":3}`}, fault.Other},
		{frame(`{"a": 1} x`) + frame(``) + frame(`[]`) + frame(`null`) + frame("{\"a\": \"\xe9\"}") + frame(`{}`),
			[]string{"unsupported", "unsupported", "unsupported", "unsupported", "unsupported", `{}`}, fault.Other},
	} {
		got, err := readAllMessages(t, []byte(tc.text))
		if strings.Join(got, " ") != strings.Join(tc.want, " ") || fault.KindOf(err) != tc.kind {
			t.Errorf("%q: %q, %v", tc.text, got, err)
		}
	}
}

// A text client that closes its sending half still gets its answer. The wait of a disconnected client ends.
func TestHalfClosedTextClientStillGetsAnswer(t *testing.T) {
	gate := startGate(t, nil)
	ann, bob := gate.newTextClient(), gate.newTextClient()
	ann.request(`{"type": "CREATE_QUEUE", "name": "q"}`)
	bob.conn.Write([]byte(`{"type": "RECEIVE_MESSAGE", "queue": "q", "timeout": 60}`))
	if err := bob.conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}

	eventually(t, func() bool { return strings.Contains(ann.request(`{"type": "LIST_QUEUES"}`), `"subscribers":1`) })
	ann.request(`{"type": "SEND_MESSAGE", "queue": "q", "message": "hello"}`)
	if got := bob.readAnswer(); !strings.Contains(got, `"message":"hello"`) {
		t.Error(got)
	}

	carl := gate.newTextClient()
	carl.conn.Write([]byte(`{"type": "RECEIVE_MESSAGE", "queue": "q", "timeout": 600}`))
	eventually(t, func() bool { return strings.Contains(ann.request(`{"type": "LIST_QUEUES"}`), `"subscribers":1`) })
	carl.conn.Close()
	eventually(t, func() bool { return strings.Contains(ann.request(`{"type": "LIST_QUEUES"}`), `"subscribers":0`) })
}

// An error names the wrong value, the allowed values and a next step.
func TestErrorsNameBadValueAndNextStep(t *testing.T) {
	client := startGate(t, nil).newTextClient()
	for _, tc := range []struct{ message, want string }{
		{`{"type": "GET_MEMORY", "key": "k"}`, `there are ALLOCATE_MEMORY, CPU_BATCH,`},
		{`{"type": "GET_MEMORY", "key": "k"}`, `\"GET_MEMORY\"`},
		{`{"kind": "GET_MEM"}`, `the message has no type`},
		{`{"type": "ALLOCATE_MEMORY", "process": "p", "size": 1, "strategy": "quick"}`,
			`\"quick\": it is one of first best worst next buddy tlsf`},
		{`{"type": "HISTORY", "state": "ended"}`, `\"ended\": it is one of done, failed, cancelled`},
		{`{"type": "SIGNAL_PROCESS", "pid": 1, "signal": "STAHP"}`, `STAHP`},
		{`{"type": "GET_MEM", "key": 5}`, `5 is not a text`},
		{`{"type": "WAIT_SEMAPHORE", "name": "none"}`, `"next":"CREATE_SEMAPHORE, or LIST_SEMAPHORES"`},
		{`{"type": "SIGNAL_SEMAPHORE", "name": "none"}`, `"next":"LIST_SEMAPHORES"`},
		{`{"type": "CPU_TASK", "program": "print(7)", "args": [1], "wait": false}`, `"pending"`},
		{`{"type": "CPU_TASK", "program": "x", "priority": 1.5}`, `1.5`},
		{`{"type": "CPU_TASK", "program": "x", "args": {"a": 1}}`, `{\"a\":1} is not an array`},
		{`{"type": "get-mem", "key": "none"}`, `"found":false`},
	} {
		if got := client.checkAnswer(tc.message, tc.want); strings.Contains(got, `"ERROR"`) &&
			!strings.Contains(got, `"next":"`) {
			t.Errorf("%s: no next step: %s", tc.message, got)
		}
	}
}

// No input makes the reader panic, and it finds the same objects in a text as a JSON decoder.
func FuzzMessages(f *testing.F) {
	for _, text := range []string{`{"a":1}{"b":2}`, "\uFEFF{}\r\n{\"a\":\"\\\"}\"}", "\x00\x00\x00\x02{}",
		"\x00\x00\x00\x01{",
		`{"a":[}]}`, `{"a":{}}}`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, _ := readAllMessages(t, text)
		if len(text) == 0 || text[0] != '{' {
			return
		}
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		for i := 0; ; i++ {
			var m map[string]any
			if err := decoder.Decode(&m); err != nil || !bytes.Equal(bytes.ToValidUTF8(text, nil), text) {
				return // the reader goes on after a wrong object
			}
			if i >= len(got) || got[i] != string(compactJSON(m)) {
				t.Fatalf("object %d of %q is %s, got %q", i, text, compactJSON(m), got)
			}
		}
	})
}

// An object that is too long is refused before it is read whole.
func TestOversizedObjectIsRefusedEarly(t *testing.T) {
	endless := io.MultiReader(strings.NewReader(`{"a": "`), endlessReader{})
	_, err := readObject(bufio.NewReader(endless), 10*partBytes, func() {})
	if err != errTooLong {
		t.Error(err)
	}
}

type endlessReader struct{}

func (endlessReader) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 'x'
	}
	return len(b), nil
}

// An impossible length is answered in a frame, because no text begins with such bytes.
func TestImpossibleLengthGetsFramedError(t *testing.T) {
	c := startGate(t, nil).connect()
	if _, err := c.Write([]byte{0xFF, 0xFF, 0xFF, 0xFF}); err != nil {
		t.Fatal(err)
	}

	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	if _, err := io.ReadFull(c, body); err != nil || !strings.Contains(string(body), `"kind":"too big"`) {
		t.Errorf("%s %v", body, err)
	}
}
