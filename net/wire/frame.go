package wire

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"dfs/net/bufpool"
	"dfs/net/fault"
)

// A frame is one message on a stream: a header of fixed size, the fields, the payload. Numbers are big-endian.
//
//	 0 magic    2  0xD5 0xF5
//	 2 version  1  1
//	 3 type     1  request, reply, error, notice
//	 4 kind     2  of the message; for an error, of the request
//	 6 flags    2  0
//	 8 wait     4  request: milliseconds the sender will wait; 0: not given
//	12 id       8  request: chosen by the sender; others: id of the request they belong to, or 0
//	20 fields   4  bytes
//	24 payload  4  bytes
//	28 sum      4  CRC-32C of the 28 bytes above and of the fields
//
// The sum does not cover the payload: the link is authenticated, and payloads carry sums that the reader checks.
const (
	HeaderBytes = 32
	version     = 1
	sumOffset   = 28
)

var magic = [2]byte{0xD5, 0xF5}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FrameType is the role of a frame in a conversation.
type FrameType uint8

const (
	Request FrameType = iota + 1 // expects a reply or an error
	Reply                        // answers a request
	Failure                      // answers a request with an error
	Notice                       // expects no answer
)

func (t FrameType) String() string {
	switch t {
	case Request:
		return "request"
	case Reply:
		return "reply"
	case Failure:
		return "error"
	case Notice:
		return "notice"
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// Header describes a frame.
type Header struct {
	Type    FrameType
	Kind    Kind
	ID      uint64
	Wait    uint32 // milliseconds
	Fields  int    // bytes
	Payload int    // bytes

	sum, headerSum uint32 // the sum as sent, and that of the header's bytes alone
}

// Size returns the bytes of the whole frame.
func (h Header) Size() int { return HeaderBytes + h.Fields + h.Payload }

// Encode appends a frame with m to b, without the payload, which it returns uncopied; the caller must send it next. A
// nil m makes a frame without fields. Encode sets Fields and Payload of h. It returns fault.TooBig when m exceeds
// limit.
func Encode(b []byte, h Header, m Message, limit MessageSizeLimit) (frame []byte, payload [][]byte, err error) {
	start := len(b)
	b = append(b, make([]byte, HeaderBytes)...)
	if m != nil {
		b = m.Append(b)
		if bulk, ok := m.(BulkMessage); ok {
			payload = bulk.Payload()
		}
	}

	h.Fields = len(b) - start - HeaderBytes
	h.Payload = 0
	for _, p := range payload {
		h.Payload += len(p)
	}
	if err := limit.check(h); err != nil {
		return b[:start], nil, err
	}
	h.writeTo(b[start:])
	return b, payload, nil
}

// writeTo writes h over the first HeaderBytes of b. The rest of b must be the fields.
func (h Header) writeTo(b []byte) {
	copy(b, magic[:])
	b[2] = version
	b[3] = byte(h.Type)
	binary.BigEndian.PutUint16(b[4:], uint16(h.Kind))
	binary.BigEndian.PutUint16(b[6:], 0)
	binary.BigEndian.PutUint32(b[8:], h.Wait)
	binary.BigEndian.PutUint64(b[12:], h.ID)
	binary.BigEndian.PutUint32(b[20:], uint32(h.Fields))
	binary.BigEndian.PutUint32(b[24:], uint32(h.Payload))
	sum := crc32.Update(crc32.Checksum(b[:sumOffset], castagnoli), castagnoli, b[HeaderBytes:])
	binary.BigEndian.PutUint32(b[sumOffset:], sum)
}

// parseHeader decodes a header and checks its lengths against limits.
func parseHeader(b *[HeaderBytes]byte, limits SizeLimitByKind) (Header, error) {
	if [2]byte(b[:2]) != magic {
		return Header{}, fault.New("frame", fault.Invalid, "magic %x", b[:2])
	}
	if b[2] != version {
		return Header{}, fault.New("frame", fault.Unsupported, "version %d", b[2])
	}

	h := Header{
		Type:      FrameType(b[3]),
		Kind:      Kind(binary.BigEndian.Uint16(b[4:])),
		Wait:      binary.BigEndian.Uint32(b[8:]),
		ID:        binary.BigEndian.Uint64(b[12:]),
		Fields:    int(binary.BigEndian.Uint32(b[20:])),
		Payload:   int(binary.BigEndian.Uint32(b[24:])),
		sum:       binary.BigEndian.Uint32(b[sumOffset:]),
		headerSum: crc32.Checksum(b[:sumOffset], castagnoli),
	}

	if h.Type < Request || h.Type > Notice {
		return Header{}, fault.New("frame", fault.Invalid, "%v", h.Type)
	}
	if flags := binary.BigEndian.Uint16(b[6:]); flags != 0 {
		return Header{}, fault.New("frame", fault.Unsupported, "flags %#x", flags)
	}
	return h, limits.For(h.Type, h.Kind).check(h)
}

// FrameReader reads frames from a stream.
type FrameReader struct {
	r         io.Reader
	limits    SizeLimitByKind
	headerBuf [HeaderBytes]byte
}

// NewFrameReader returns a reader of r's frames that refuses those beyond limits; nil means DefaultLimits.
func NewFrameReader(r io.Reader, limits SizeLimitByKind) *FrameReader {
	if limits == nil {
		limits = DefaultLimits
	}
	return &FrameReader{r: r, limits: limits}
}

// Header reads the next header. Call Body before the next Header. It returns io.EOF when the stream ends between two
// frames. After fault.Invalid, fault.Unsupported or fault.TooBig the stream is unusable.
func (f *FrameReader) Header() (Header, error) {
	if _, err := io.ReadFull(f.r, f.headerBuf[:]); err != nil {
		return Header{}, err
	}
	return parseHeader(&f.headerBuf, f.limits)
}

// Body reads the fields and payload of h. It allocates memory in steps as bytes arrive, so that a lone header with a
// huge length costs little. It returns fault.Corrupt when the sum is wrong.
func (f *FrameReader) Body(h Header) (UndecodedMessage, error) {
	fields, err := readIncrementally(f.r, h.Fields, func(n int) []byte { return make([]byte, n) })
	if err != nil {
		return UndecodedMessage{}, err
	}
	if crc32.Update(h.headerSum, castagnoli, fields) != h.sum {
		return UndecodedMessage{}, fault.New("frame", fault.Corrupt, "%v of kind %v", h.Type, h.Kind)
	}
	payload, err := readPayload(f.r, h.Payload)
	return UndecodedMessage{Fields: fields, Payload: payload, reusable: true}, err
}

// readPayload prefers memory that Reuse has given back. It is allocated already, so it needs no steps.
func readPayload(r io.Reader, n int) ([]byte, error) {
	b := bufpool.TryGet(n)
	if b == nil {
		return readIncrementally(r, n, bufpool.Get)
	}
	if _, err := io.ReadFull(r, b); err != nil {
		bufpool.Put(b)
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	return b, nil
}

// Body allocates firstAllocBytes bytes once it has the header, and then about allocGrowthFactor times the bytes
// received so far.
const (
	firstAllocBytes   = 64 << 10
	allocGrowthFactor = 4
)

// readIncrementally reads n bytes. allocate returns the memory for the last step.
func readIncrementally(r io.Reader, n int, allocate func(n int) []byte) (b []byte, err error) {
	for len(b) < n {
		var next []byte
		if size := max(firstAllocBytes, len(b)*allocGrowthFactor); size+size/64 < n { // tags alone need no further step
			next = make([]byte, size)
		} else {
			next = allocate(n)
		}
		if _, err := io.ReadFull(r, next[copy(next, b):]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		b = next
	}
	return b, nil
}
