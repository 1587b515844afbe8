package wire

import (
	"slices"
	"sync"

	"dfs/net/cluster"
)

// FieldCodec reads or writes the fields of a value. So a codec lists them once, for both directions. It is valid only
// during the call that receives it.
type FieldCodec struct {
	out    []byte
	reader *Reader // nil: it writes
	input  Reader  // the target of reader, so that it needs no allocation of its own
}

// codecs has unused FieldCodecs. A codec is passed to a function value, so a local one would escape to the heap.
var codecs = sync.Pool{New: func() any { return new(FieldCodec) }}

func (f *FieldCodec) release() {
	*f = FieldCodec{}
	codecs.Put(f)
}

// AppendFields appends the fields that listFields names.
func AppendFields(b []byte, listFields func(*FieldCodec)) []byte {
	f := codecs.Get().(*FieldCodec)
	f.out = b
	listFields(f)
	b = f.out
	f.release()
	return b
}

// Fields reads the fields that listFields names. An error stays in r.
func (r *Reader) Fields(listFields func(*FieldCodec)) {
	f := codecs.Get().(*FieldCodec)
	f.input = *r
	f.reader = &f.input
	listFields(f)
	*r = f.input
	f.release()
}

// ReadFields reads the fields that listFields names, which must be all of b.
func ReadFields(b []byte, listFields func(*FieldCodec)) error {
	r := NewReader(b)
	r.Fields(listFields)
	return r.Done()
}

// ReadKnownFields is ReadFields that skips the fields which a later version has added at the end.
func ReadKnownFields(b []byte, listFields func(*FieldCodec)) error {
	r := NewReader(b)
	r.Fields(listFields)
	return r.Err()
}

// Reading reports whether f reads.
func (f *FieldCodec) Reading() bool { return f.reader != nil }

// Fail ends the reading with an error, unless err is nil or there is one already.
func (f *FieldCodec) Fail(err error) {
	if err != nil && f.reader != nil && f.reader.err == nil {
		f.reader.err = err
		f.reader.unread = nil
	}
}

// More reports whether fields follow that a later version has added at the end. A writer says so with present.
func (f *FieldCodec) More(present bool) bool {
	if f.reader == nil {
		return present
	}
	return f.reader.Len() > 0
}

// Field is a field with its own pair of functions.
func Field[T any](f *FieldCodec, v *T, write func([]byte, T) []byte, read func(*Reader) T) {
	if f.reader == nil {
		f.out = write(f.out, *v)
	} else {
		*v = read(f.reader)
	}
}

// CheckedField is Field for a value that may be well-formed and still invalid.
func CheckedField[T any](f *FieldCodec, v *T, write func(T, []byte) []byte, read func(*Reader) (T, error)) {
	if f.reader == nil {
		f.out = write(*v, f.out)
		return
	}
	var err error
	*v, err = read(f.reader)
	f.Fail(err)
}

// Uints are unsigned varints.
func Uints[T ~uint64](f *FieldCodec, vs ...*T) {
	for _, v := range vs {
		if f.reader == nil {
			f.out = AppendUint(f.out, uint64(*v))
		} else {
			*v = T(f.reader.Uint())
		}
	}
}

// Uint32s are unsigned varints that must fit 32 bits.
func Uint32s[T ~uint32](f *FieldCodec, vs ...*T) {
	for _, v := range vs {
		if f.reader == nil {
			f.out = AppendUint(f.out, uint64(*v))
		} else {
			*v = T(f.reader.Uint32())
		}
	}
}

// AsUint is an integer of another type, encoded as an unsigned varint. A value that is too large for T is no error, and
// keeps its low bits. This must not change, because all versions must read an op alike.
func AsUint[T ~uint8 | ~uint16 | ~uint32 | ~int64](f *FieldCodec, v *T) {
	if f.reader == nil {
		f.out = AppendUint(f.out, uint64(*v))
	} else {
		*v = T(f.reader.Uint())
	}
}

// Ints are zig-zag varints.
func Ints[T ~int64](f *FieldCodec, vs ...*T) {
	for _, v := range vs {
		if f.reader == nil {
			f.out = AppendInt(f.out, int64(*v))
		} else {
			*v = T(f.reader.Int())
		}
	}
}

// Byte is one byte.
func Byte[T ~uint8](f *FieldCodec, v *T) {
	if f.reader == nil {
		f.out = append(f.out, byte(*v))
	} else {
		*v = T(f.reader.Byte())
	}
}

// Bools are one byte each.
func Bools(f *FieldCodec, vs ...*bool) {
	for _, v := range vs {
		Field(f, v, AppendBool, (*Reader).Bool)
	}
}

// Fixed is an array, which has no length before it.
func Fixed(f *FieldCodec, v []byte) {
	if f.reader == nil {
		f.out = append(f.out, v...)
	} else {
		copy(v, f.reader.Fixed(len(v)))
	}
}

// String is a string of at most limit bytes.
func String[T ~string](f *FieldCodec, v *T, limit int) {
	if f.reader == nil {
		f.out = AppendString(f.out, string(*v))
	} else {
		*v = T(f.reader.String(limit))
	}
}

// ClippedString is a text for people, which a writer cuts at the limit.
func ClippedString(f *FieldCodec, v *string, limit int) {
	*v = (*v)[:min(len(*v), limit)]
	String(f, v, limit)
}

// Bytes is a byte string of at most limit bytes. A slice that was read aliases the input.
func Bytes(f *FieldCodec, v *[]byte, limit int) {
	if f.reader == nil {
		f.out = AppendBytes(f.out, *v)
	} else {
		*v = f.reader.Bytes(limit)
	}
}

// CopiedBytes is Bytes that reads into a new slice. An empty one becomes nil.
func CopiedBytes(f *FieldCodec, v *[]byte, limit int) {
	Bytes(f, v, limit)
	if f.reader != nil {
		*v = append([]byte(nil), *v...)
	}
}

// List is a list of at most limit elements, each with the fields that element names. An empty list is read as nil.
func List[T any](f *FieldCodec, v *[]T, limit int, element func(*T)) {
	if f.reader == nil {
		f.out = AppendUint(f.out, uint64(len(*v)))
		for i := range *v {
			element(&(*v)[i])
		}
		return
	}

	// An element may take far more memory than input, so a long list grows only as its elements are read.
	count := f.reader.Count(limit)
	*v = slices.Grow([]T(nil), min(count, 256))
	for i := range count {
		var e T
		*v = append(*v, e)
		element(&(*v)[i])
		if f.reader.err != nil {
			return
		}
	}
}

// Peers is a list of at most limit peers. If it were inlined into another package, its arguments would escape to the
// heap.
//
//go:noinline
func Peers(f *FieldCodec, v *[]cluster.PeerID, limit int) {
	List(f, v, limit, func(id *cluster.PeerID) { Fixed(f, id[:]) })
}
