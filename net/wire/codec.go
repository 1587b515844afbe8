package wire

import (
	"encoding/binary"

	"dfs/net/fault"
)

// The encoding of all sent and stored data: unsigned and zig-zag varints, byte strings with their length before them,
// and fixed-size arrays without one. Append functions write and a Reader reads, in the order of the fields. With
// a FieldCodec, a codec lists them only once.

// AppendUint appends v as an unsigned varint.
func AppendUint(b []byte, v uint64) []byte { return binary.AppendUvarint(b, v) }

// AppendInt appends v as a zig-zag varint.
func AppendInt(b []byte, v int64) []byte { return binary.AppendVarint(b, v) }

// AppendBool appends one byte, 0 or 1.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// AppendBytes appends p with its length before it.
func AppendBytes(b, p []byte) []byte { return append(AppendUint(b, uint64(len(p))), p...) }

// AppendString appends s with its length before it.
func AppendString(b []byte, s string) []byte { return append(AppendUint(b, uint64(len(s))), s...) }

// Reader decodes the output of the Append functions. After the first failure all reads return zero values, and Err
// and Done return that failure. A Reader never allocates more than the length of its input justifies.
type Reader struct {
	unread []byte
	err    error
}

// NewReader returns a Reader of b. Slices it returns alias b.
func NewReader(b []byte) *Reader { return &Reader{unread: b} }

func (r *Reader) fail(problem string) {
	if r.err == nil {
		r.err = fault.New("decode", fault.Invalid, "%s", problem)
	}
	r.unread = nil
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.unread)
	if n <= 0 {
		r.fail("varint")
		return 0
	}
	r.unread = r.unread[n:]
	return v
}

// Uint32 reads an unsigned varint that must fit 32 bits.
func (r *Reader) Uint32() uint32 {
	v := r.Uint()
	if v > 1<<32-1 {
		r.fail("32-bit number out of range")
		return 0
	}
	return uint32(v)
}

// Int reads a zig-zag varint.
func (r *Reader) Int() int64 {
	v, n := binary.Varint(r.unread)
	if n <= 0 {
		r.fail("varint")
		return 0
	}
	r.unread = r.unread[n:]
	return v
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.unread) == 0 {
		r.fail("short")
		return 0
	}
	v := r.unread[0]
	r.unread = r.unread[1:]
	return v
}

// Bool reads one byte that must be 0 or 1.
func (r *Reader) Bool() bool {
	switch r.Byte() {
	case 0:
		return false
	case 1:
		return true
	}
	r.fail("bool")
	return false
}

// Fixed reads n bytes. The slice aliases the input.
func (r *Reader) Fixed(n int) []byte {
	if n < 0 || len(r.unread) < n {
		r.fail("short")

		// Callers convert the result to an array, which would panic for a short slice.
		return make([]byte, min(max(n, 0), 64))
	}
	v := r.unread[:n:n]
	r.unread = r.unread[n:]
	return v
}

// Bytes reads a byte string of at most limit bytes. The slice aliases the input.
func (r *Reader) Bytes(limit int) []byte {
	n := r.Uint()
	if n > uint64(limit) || n > uint64(len(r.unread)) {
		r.fail("byte string too long")
		return nil
	}
	v := r.unread[:n:n]
	r.unread = r.unread[n:]
	return v
}

// String reads a string of at most limit bytes.
func (r *Reader) String(limit int) string { return string(r.Bytes(limit)) }

// Count reads the length of a list whose elements take at least one byte each, at most limit.
func (r *Reader) Count(limit int) int {
	n := r.Uint()
	if n > uint64(limit) || n > uint64(len(r.unread)) {
		r.fail("list too long")
		return 0
	}
	return int(n)
}

// Rest returns all unread bytes. The slice aliases the input.
func (r *Reader) Rest() []byte {
	v := r.unread
	r.unread = nil
	return v
}

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.unread) }

// Err returns the first failure.
func (r *Reader) Err() error { return r.err }

// Done returns the first failure, or an error if bytes are left over.
func (r *Reader) Done() error {
	if r.err == nil && len(r.unread) != 0 {
		r.fail("trailing bytes")
	}
	return r.err
}
