package lock

import (
	"dfs/net/fault"
	"dfs/net/wire"
)

// decodeMax bounds the locks, and the waiting requests, of a decoded table.
const decodeMax = 1 << 16

const (
	flagWhole = 1 << iota
	flagWrite
	flagPolite
	knownFlags = flagWhole | flagWrite | flagPolite
)

// Fields encodes or decodes l. An invalid lock is fault.Invalid.
func (l *Lock) Fields(f *wire.FieldCodec) {
	if flags := l.fieldsWithFlags(f, 0); flags&flagPolite != 0 {
		f.Fail(invalidFlagsErr(flags))
	}
}

func (w *Waiter) fields(f *wire.FieldCodec) {
	var flags byte
	if w.Polite {
		flags = flagPolite
	}
	flags = w.fieldsWithFlags(f, flags)
	if f.Reading() {
		w.Polite = flags&flagPolite != 0
	}
	wire.Uints(f, &w.ID)
}

// fieldsWithFlags encodes l with additional flags, or decodes it. It returns all flags of the encoding.
func (l *Lock) fieldsWithFlags(f *wire.FieldCodec, flags byte) byte {
	if l.Whole {
		flags |= flagWhole
	}
	if l.Write {
		flags |= flagWrite
	}
	length := l.End - l.From

	wire.Byte(f, &flags)
	wire.Uints(f, &l.Owner.Session, &l.Owner.ID)
	wire.Uint32s(f, &l.PID)
	wire.Uints(f, &l.From, &length)
	if !f.Reading() {
		return flags
	}

	l.Whole = flags&flagWhole != 0
	l.Write = flags&flagWrite != 0
	l.End = l.From + length
	switch {
	case flags&^knownFlags != 0:
		f.Fail(invalidFlagsErr(flags))
	case length > EndOfAll || !l.Valid():
		f.Fail(fault.New("decode lock", fault.Invalid, "bytes [%d, %d)", l.From, l.End))
	}
	return flags
}

func invalidFlagsErr(flag byte) error {
	return fault.New("decode lock", fault.Invalid, "flags %x", flag)
}

func (t *Table) fields(f *wire.FieldCodec) {
	wire.List(f, &t.Held, decodeMax, func(l *Lock) { l.Fields(f) })
	wire.List(f, &t.Waits, decodeMax, func(w *Waiter) { w.fields(f) })
}

// Append appends t; Decode is its inverse.
func (t *Table) Append(b []byte) []byte { return wire.AppendFields(b, t.fields) }

// Decode reads a table and checks it. An invalid table is fault.Invalid.
func Decode(b []byte) (t Table, err error) {
	if err := wire.ReadFields(b, t.fields); err != nil {
		return Table{}, err
	}
	return t, t.check()
}

// check returns fault.Invalid if no sequence of requests can produce t.
func (t *Table) check() error {
	last := map[ownerKey]Lock{}
	for i, l := range t.Held {
		switch {
		case !l.Valid(), i > 0 && t.Held[i-1].compare(l) >= 0:
			return fault.New("locks", fault.Invalid, "lock %d of %d is out of order", i, len(t.Held))
		}
		k := ownerKey{l.Owner, l.Whole}
		if o, ok := last[k]; ok && (o.End > l.From || (o.End == l.From && o.Write == l.Write)) {
			return fault.New("locks", fault.Invalid, "locks of one owner overlap or are not merged at %d", l.From)
		}
		last[k] = l
	}
	return nil
}

// ownerKey identifies all locks that one owner holds of one kind.
type ownerKey struct {
	Owner
	whole bool
}
