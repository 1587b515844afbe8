package protocol

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"dfs/net/fault"
)

func TestMessagesRoundTrip(t *testing.T) {
	var wire bytes.Buffer
	c := New(&wire, &wire, 100_000)
	for _, m := range []Message{
		{Run: &RunRequest{Code: Code{Name: "a", Program: bytes.Repeat([]byte("x"), 50_000)}}},
		{Call: &HostCall{Name: "kv.get", Args: []byte(`{"key":"a\nb"}`)}},
		{Answer: &CallAnswer{Err: "no"}}, {Output: &OutputChunk{Bytes: []byte{0, '\n'}}},
		{Done: &DoneReport{End: Exited, Result: []byte(`null`)}},
	} {
		if err := c.Write(m); err != nil {
			t.Fatal(err)
		}
		if got, err := c.Read(); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%+v came as %+v %v", m, got, err)
		}
	}
	if _, err := c.Read(); err != io.EOF {
		t.Error(err)
	}
}

func TestReadRefusesMalformedLines(t *testing.T) {
	for text, want := range map[string]error{
		"{}\n":                             fault.Invalid,
		"[]\n":                             fault.Invalid,
		"{\"done\":{},\"call\":{}}\n":      fault.Invalid,
		"{\"done\":{}} {}\n":               fault.Invalid,
		"{\"hello\":1}\n":                  fault.Invalid,
		"\n":                               fault.Invalid,
		"{\"done\":":                       io.EOF,
		strings.Repeat(" ", 60_000) + "\n": fault.TooBig,
	} {
		c := New(strings.NewReader(text), nil, 20_000)
		if m, err := c.Read(); !errors.Is(err, want) {
			t.Errorf("%.20q: %+v %v, want %v", text, m, err, want)
		}
	}
}

// Any input is a valid message or an error, and a message stays the same when it is sent on.
func FuzzRead(f *testing.F) {
	f.Add([]byte("{\"call\":{\"name\":\"kv.get\",\"args\":{}}}\n{\"done\":{\"end\":\"exited\"}}\n"))
	f.Add([]byte("{\"output\":{\"bytes\":\"YQ==\"}}\n{"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := New(bytes.NewReader(b), nil, 1<<10)
		for {
			m, err := c.Read()
			if err != nil {
				return
			}
			if m.fieldsSet() != 1 {
				t.Fatalf("%+v", m)
			}
			var resent bytes.Buffer
			if err := New(nil, &resent, 0).Write(m); err != nil {
				t.Fatal(err)
			}
			if _, err := New(&resent, nil, 1<<20).Read(); err != nil {
				t.Fatalf("%s: %v", resent.Bytes(), err)
			}
		}
	})
}
