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

// Append appends l; ReadLock is its inverse.
func (l Lock) Append(b []byte) []byte { return appendLock(b, l, 0) }

func appendLock(b []byte, l Lock, flag byte) []byte {
	if l.Whole {
		flag |= flagWhole
	}
	if l.Write {
		flag |= flagWrite
	}
	b = append(b, flag)
	for _, v := range [...]uint64{l.Owner.Session, l.Owner.ID, uint64(l.PID), l.From, l.End - l.From} {
		b = wire.AppendUint(b, v)
	}
	return b
}

// ReadLock reads a lock that Append wrote. An invalid lock is fault.Invalid.
func ReadLock(d *wire.Reader) (Lock, error) {
	l, flag, err := readLock(d)
	if err == nil && flag&flagPolite != 0 {
		err = invalidFlagsErr(flag)
	}
	return l, err
}

func readLock(d *wire.Reader) (l Lock, flag byte, err error) {
	flag = d.Byte()
	l = Lock{Whole: flag&flagWhole != 0, Write: flag&flagWrite != 0}
	l.Owner.Session = d.Uint()
	l.Owner.ID = d.Uint()
	l.PID = d.Uint32()
	l.From = d.Uint()
	n := d.Uint()
	l.End = l.From + n
	switch {
	case d.Err() != nil:
		return Lock{}, 0, d.Err()
	case flag&^knownFlags != 0:
		return Lock{}, 0, invalidFlagsErr(flag)
	case n > EndOfAll || !l.Valid():
		return Lock{}, 0, fault.New("decode lock", fault.Invalid, "bytes [%d, %d)", l.From, l.End)
	}
	return l, flag, nil
}

func invalidFlagsErr(flag byte) error {
	return fault.New("decode lock", fault.Invalid, "flags %x", flag)
}

// Append appends t; Decode is its inverse.
func (t *Table) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(t.Held)))
	for _, l := range t.Held {
		b = appendLock(b, l, 0)
	}

	b = wire.AppendUint(b, uint64(len(t.Waits)))
	for _, w := range t.Waits {
		flag := byte(0)
		if w.Polite {
			flag = flagPolite
		}
		b = wire.AppendUint(appendLock(b, w.Lock, flag), w.ID)
	}
	return b
}

// Decode reads a table and checks it. An invalid table is fault.Invalid.
func Decode(b []byte) (t Table, err error) {
	d := wire.NewReader(b)
	for range d.Count(decodeMax) {
		l, err := ReadLock(d)
		if err != nil {
			return Table{}, err
		}
		t.Held = append(t.Held, l)
	}

	for range d.Count(decodeMax) {
		l, flag, err := readLock(d)
		if err != nil {
			return Table{}, err
		}
		t.Waits = append(t.Waits, Waiter{Lock: l, Polite: flag&flagPolite != 0, ID: d.Uint()})
	}

	if err := d.Done(); err != nil {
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
