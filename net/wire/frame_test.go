package wire_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"testing"
	"testing/iotest"

	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/net/wire"
)

// fieldsMessage is a message with a field of every type; blobMessage has a payload as well.
type fieldsMessage struct {
	N uint64
	I int64
	B bool
	S string
	P []byte
}

func (m *fieldsMessage) Kind() wire.Kind { return wire.KindAdmin }
func (m *fieldsMessage) Append(b []byte) []byte {
	b = wire.AppendUint(b, m.N)
	b = wire.AppendInt(b, m.I)
	b = wire.AppendBool(b, m.B)
	b = wire.AppendString(b, m.S)
	return wire.AppendBytes(b, m.P)
}
func (m *fieldsMessage) Decode(b []byte) error {
	r := wire.NewReader(b)
	*m = fieldsMessage{N: r.Uint(), I: r.Int(), B: r.Bool(), S: r.String(1000), P: r.Bytes(1000)}
	return r.Done()
}

type blobMessage struct {
	Name  string
	Parts [][]byte
}

func (m *blobMessage) Kind() wire.Kind        { return wire.KindBlock }
func (m *blobMessage) Append(b []byte) []byte { return wire.AppendString(b, m.Name) }
func (m *blobMessage) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.Name = r.String(100)
	return r.Done()
}
func (m *blobMessage) Payload() [][]byte         { return m.Parts }
func (m *blobMessage) SetPayload(p []byte) error { m.Parts = [][]byte{p}; return nil }

func encode(t testing.TB, h wire.Header, m wire.Message) []byte {
	t.Helper()
	b, payload, err := wire.Encode(nil, h, m, wire.DefaultLimits(h.Kind))
	if err != nil {
		t.Fatal(err)
	}
	return append(b, bytes.Join(payload, nil)...)
}

func TestFrameRoundTrip(t *testing.T) {
	big := bytes.Repeat([]byte("0123456789abcdef"), 4<<20/16)
	sent := []struct {
		h wire.Header
		m wire.Message
	}{
		{
			wire.Header{Type: wire.Request, Kind: wire.KindAdmin, ID: 7, Wait: 1500},
			&fieldsMessage{N: 1 << 60, I: -5, B: true, S: "x", P: []byte{0, 1}},
		},
		{
			wire.Header{Type: wire.Reply, Kind: wire.KindBlock, ID: 1 << 63},
			&blobMessage{Name: "b", Parts: [][]byte{big[:1000], big[1000:]}},
		},
		{wire.Header{Type: wire.Reply, Kind: wire.KindAdmin, ID: 9}, nil},
		{wire.Header{Type: wire.Notice, Kind: wire.KindAdmin}, &fieldsMessage{}},
	}

	var stream []byte
	for _, frame := range sent {
		stream = append(stream, encode(t, frame.h, frame.m)...)
	}

	for name, r := range map[string]io.Reader{
		"whole":  bytes.NewReader(stream),
		"halves": iotest.HalfReader(bytes.NewReader(stream)),
	} {
		frames := wire.NewFrameReader(r, nil)
		for i, frame := range sent {
			h, err := frames.Header()
			if err != nil {
				t.Fatalf("%s %d: %v", name, i, err)
			}
			if h.Type != frame.h.Type || h.Kind != frame.h.Kind || h.ID != frame.h.ID || h.Wait != frame.h.Wait {
				t.Errorf("%s %d: header %+v, want %+v", name, i, h, frame.h)
			}

			body, err := frames.Body(h)
			if err != nil {
				t.Fatalf("%s %d: %v", name, i, err)
			}
			switch want := frame.m.(type) {
			case *fieldsMessage:
				var got fieldsMessage
				if err := body.DecodeInto(&got); err != nil || fmt.Sprint(got) != fmt.Sprint(*want) {
					t.Errorf("%s %d: %v, %v, want %v", name, i, got, err, *want)
				}
			case *blobMessage:
				var got blobMessage
				if err := body.DecodeInto(&got); err != nil || got.Name != want.Name ||
					!bytes.Equal(got.Parts[0], big) {
					t.Errorf("%s %d: payload differs, %v", name, i, err)
				}
			}
		}

		if _, err := frames.Header(); err != io.EOF {
			t.Errorf("%s: at the end: %v, want io.EOF", name, err)
		}
	}
}

func TestBadFrameIsRefused(t *testing.T) {
	valid := encode(t, wire.Header{Type: wire.Request, Kind: wire.KindAdmin, ID: 7}, &fieldsMessage{S: "hello"})
	flipBits := func(offset int, mask byte) []byte {
		b := bytes.Clone(valid)
		b[offset] ^= mask
		return b
	}

	for name, tc := range map[string]struct {
		b    []byte
		want error
	}{
		"magic":        {flipBits(0, 1), fault.Invalid},
		"version":      {flipBits(2, 3), fault.Unsupported},
		"type":         {flipBits(3, 0x70), fault.Invalid},
		"flags":        {flipBits(7, 1), fault.Unsupported},
		"unknown kind": {flipBits(4, 0x7f), fault.TooBig},
		"wait":         {flipBits(9, 1), fault.Corrupt},
		"id":           {flipBits(15, 1), fault.Corrupt},
		"fields":       {flipBits(20, 0x80), fault.TooBig},
		"payload":      {flipBits(24, 0x80), fault.TooBig},
		"sum":          {flipBits(31, 1), fault.Corrupt},
		"a field":      {flipBits(len(valid)-1, 1), fault.Corrupt},
		"cut header":   {valid[:20], io.ErrUnexpectedEOF},
		"cut fields":   {valid[:len(valid)-1], io.ErrUnexpectedEOF},
		"only header":  {valid[:wire.HeaderBytes], io.ErrUnexpectedEOF},
	} {
		if _, err := readAllFrames(tc.b); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func TestHugeLengthCostsNoMemory(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	whole := encode(t, wire.Header{Type: wire.Request, Kind: wire.KindBlock, ID: 1},
		&blobMessage{Parts: [][]byte{make([]byte, 4<<20)}})
	truncated := whole[:wire.HeaderBytes+10]
	if got := allocatedBytes(func() { readAllFrames(truncated) }); got > 256<<10 {
		t.Errorf("a header alone made the reader allocate %d bytes", got)
	}
}

func TestSenderRefusesOversizedPayload(t *testing.T) {
	_, _, err := wire.Encode(nil, wire.Header{Type: wire.Request, Kind: wire.KindBlock},
		&blobMessage{Parts: [][]byte{make([]byte, 5<<20)}}, wire.DefaultLimits(wire.KindBlock))
	if !errors.Is(err, fault.TooBig) {
		t.Errorf("5 MiB payload: %v, want TooBig", err)
	}
}

func TestErrorsKeepKindOperationAndDetail(t *testing.T) {
	for _, tc := range []struct {
		err  error
		kind fault.Kind
		text string
	}{
		{fault.New("segment put", fault.NoSpace, "disk %s", "a"), fault.NoSpace, "segment put: disk a: no space"},
		{fault.WrapKind("x", fault.Corrupt, io.ErrUnexpectedEOF), fault.Corrupt, "x: unexpected EOF: corrupt"},
		{fmt.Errorf("plain"), fault.Other, "remote: plain: failed"},
		{context.DeadlineExceeded, fault.Timeout, "remote: context deadline exceeded: timed out"},
		{fmt.Errorf("so: %w", context.Canceled), fault.Canceled, "remote: so: context canceled: canceled"},
		{&fault.Error{Op: "future", Kind: 200}, 200, "future: fault kind 200"},
	} {
		var got wire.ErrorReply
		if err := got.Decode((&wire.ErrorReply{Err: tc.err}).Append(nil)); err != nil {
			t.Fatal(err)
		}
		if !errors.Is(got.Err, tc.kind) || got.Err.Error() != tc.text {
			t.Errorf("%v arrived as %q of kind %v", tc.err, got.Err, fault.KindOf(got.Err))
		}
	}

	long := string(bytes.Repeat([]byte("é"), 4000))
	if n := len((&wire.ErrorReply{Err: fault.New(long, fault.Other, "%s", long)}).Append(nil)); n > 4<<10 {
		t.Errorf("an error took %d bytes", n)
	}
}

func readAllFrames(b []byte) (n int, err error) {
	f := wire.NewFrameReader(bytes.NewReader(b), nil)
	for {
		h, err := f.Header()
		if err != nil {
			return n, err
		}
		if _, err := f.Body(h); err != nil {
			return n, err
		}
		n++
	}
}

func allocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func FuzzFrame(f *testing.F) {
	f.Add(encode(f, wire.Header{Type: wire.Request, Kind: wire.KindAdmin, ID: 7}, &fieldsMessage{S: "hello"}))
	f.Add(encode(f, wire.Header{Type: wire.Reply, Kind: wire.KindBlock, ID: 7},
		&blobMessage{Parts: [][]byte{make([]byte, 1000)}}))
	b, _, _ := wire.Encode(nil, wire.Header{Type: wire.Failure, Kind: wire.KindRaft},
		&wire.ErrorReply{Err: fault.NoSpace}, wire.MessageSizeLimit{Fields: 4096})
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		fr := wire.NewFrameReader(bytes.NewReader(b), nil)
		for {
			h, err := fr.Header()
			if err != nil {
				return
			}
			body, err := fr.Body(h)
			if err != nil {
				return
			}
			if len(body.Fields) != h.Fields || len(body.Payload) != h.Payload || h.Size() > len(b) {
				t.Fatalf("a body of %d+%d bytes for %+v out of %d", len(body.Fields), len(body.Payload), h, len(b))
			}
			if h.Type == wire.Failure {
				var e wire.ErrorReply
				if e.Decode(body.Fields) == nil && e.Err == nil {
					t.Fatal("a decoded failure without an error")
				}
			}
		}
	})
}

func FuzzReader(f *testing.F) {
	f.Add((&fieldsMessage{N: 300, I: -1, B: true, S: "abc", P: []byte("d")}).Append(nil),
		[]byte{0, 1, 2, 3, 4, 5, 6, 7, 8})
	f.Fuzz(func(t *testing.T, b, script []byte) {
		r := wire.NewReader(b)
		remaining := len(b)
		consume := func(n int) {
			remaining -= n
			if remaining < 0 && r.Err() == nil {
				t.Fatal("more bytes came out than went in")
			}
		}

		for _, op := range script[:min(len(script), 1000)] {
			switch op % 10 {
			case 0:
				r.Uint()
			case 1:
				r.Uint32()
			case 2:
				r.Int()
			case 3:
				r.Byte()
			case 4:
				r.Bool()
			case 5:
				if p := r.Fixed(int(op)); r.Err() == nil {
					consume(len(p))
				}
			case 6:
				p := r.Bytes(int(op))
				if len(p) > int(op) {
					t.Fatal("limit passed")
				}
				consume(len(p))
			case 7:
				consume(len(r.String(int(op))))
			case 8:
				if n := r.Count(int(op)); n > int(op) || n > len(b) {
					t.Fatal("count passed its limit")
				}
			case 9:
				consume(len(r.Rest()))
			}
		}

		if r.Done() == nil && r.Err() != nil {
			t.Fatal("Done hides an error")
		}

		var m fieldsMessage
		if m.Decode(b) == nil {
			var decoded fieldsMessage
			if err := decoded.Decode(m.Append(nil)); err != nil || fmt.Sprint(decoded) != fmt.Sprint(m) {
				t.Fatalf("%v came back as %v, %v", m, decoded, err)
			}
		}
	})
}
