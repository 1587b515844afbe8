package wal

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/wire"
)

// recordKind is the type of a record. The numbers are stored: append only.
type recordKind uint8

const (
	kindHead      recordKind = 1 + iota // the first record in a segment, and only there
	kindEntry                           // one entry
	kindHard                            // HardState
	kindConf                            // Conf
	kindEncrypted                       // one entry whose data is encrypted
)

const (
	headerBytes = 24 // before each record's payload; the package comment has the layout
	align       = 8  // each record begins at a multiple of this
	payloadMax  = DataMax + 64 + crypt.LocalOverhead
	magic       = "dfs log 1" // begins the payload of each head
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordPosition is the position of a record. A record is valid only at its own position.
type recordPosition struct {
	seq uint64 // of the segment
	off int64
}

// checksum returns the checksum of the record rec at this position. It covers the position, the payload, and the header
// except for the checksum's own field.
func (p recordPosition) checksum(rec []byte) uint32 {
	var prefix [20]byte
	binary.LittleEndian.PutUint64(prefix[0:], p.seq)
	binary.LittleEndian.PutUint64(prefix[8:], uint64(p.off))
	copy(prefix[16:], rec[:4])
	return crc32.Update(crc32.Checksum(prefix[:], castagnoli), castagnoli, rec[8:])
}

// record is one record as read from the disk.
type record struct {
	kind         recordKind
	syncedOffset int64 // the segment was on disk up to here when the record was written
	payload      []byte
	size         int64 // bytes in the file, including padding
}

// appendRecord appends a record that will be written at p. The function payload appends its payload.
func appendRecord(b []byte, p recordPosition, syncedOffset int64, k recordKind, payload func([]byte) []byte) []byte {
	start := len(b)
	b = append(b, make([]byte, headerBytes)...)
	b = payload(b)

	rec := b[start:]
	binary.LittleEndian.PutUint32(rec, uint32(len(rec)-headerBytes))
	binary.LittleEndian.PutUint64(rec[8:], uint64(syncedOffset))
	rec[16] = byte(k)
	binary.LittleEndian.PutUint32(rec[4:], p.checksum(rec))

	for len(b)%align != start%align {
		b = append(b, 0)
	}
	return b
}

// parseRecord reads the record at the start of b, which holds the segment's bytes from p on. It returns false if there
// is no valid record. The payload aliases b.
func parseRecord(b []byte, p recordPosition) (record, bool) {
	if len(b) < headerBytes {
		return record{}, false
	}
	n := int64(binary.LittleEndian.Uint32(b))
	if n == 0 || n > payloadMax || headerBytes+n > int64(len(b)) {
		return record{}, false
	}
	rec := b[:headerBytes+n]
	if binary.LittleEndian.Uint32(rec[4:]) != p.checksum(rec) {
		return record{}, false
	}

	size := (headerBytes + n + align - 1) / align * align
	r := record{
		kind:         recordKind(rec[16]),
		syncedOffset: int64(binary.LittleEndian.Uint64(rec[8:])),
		payload:      rec[headerBytes:],
		size:         min(size, int64(len(b))),
	}
	return r, true
}

// segmentHead is the first record of a segment. It repeats the newest hard state and configuration, so that older
// segments can be deleted.
type segmentHead struct {
	seq   uint64
	base  LogPosition // the entry before the segment's first one
	reset bool        // a snapshot: everything before this segment is obsolete
	hard  HardState
	conf  Conf
}

// fields lists the fields that follow the magic text.
func (h *segmentHead) fields(f *wire.FieldCodec) {
	wire.Uints(f, &h.seq, &h.base.Index, &h.base.Term)
	wire.Bools(f, &h.reset)
	h.hard.fields(f)
	h.conf.fields(f)
}

func (h *segmentHead) appendTo(b []byte) []byte {
	return wire.AppendFields(wire.AppendString(b, magic), h.fields)
}

// readHead decodes the payload of a head. It returns fault.Corrupt if the magic text is missing.
func readHead(b []byte) (h segmentHead, err error) {
	r := wire.NewReader(b)
	if r.String(len(magic)) != magic {
		return h, fault.New("log head", fault.Corrupt, "not a log, or of another version")
	}
	r.Fields(h.fields)
	return h, r.Done()
}

func (h *HardState) fields(f *wire.FieldCodec) { wire.Uints(f, &h.Term, &h.Vote, &h.Commit) }
func (h *HardState) appendTo(b []byte) []byte  { return wire.AppendFields(b, h.fields) }

func (c *Conf) fields(f *wire.FieldCodec) {
	wire.Uints(f, &c.Index)
	wire.CopiedBytes(f, &c.Data, ConfMax)
}

func (c *Conf) appendTo(b []byte) []byte { return wire.AppendFields(b, c.fields) }

// appendEntry appends the payload of an entry's record: index, term, kind, and then the data up to the end.
func appendEntry(b []byte, e Entry) []byte {
	b = wire.AppendUint(b, e.Index)
	b = wire.AppendUint(b, e.Term)
	b = append(b, e.Kind)
	return append(b, e.Data...)
}

// appendEncryptedEntry is like appendEntry, but encrypts the data.
func appendEncryptedEntry(b []byte, e Entry, cipher *crypt.LocalCipher) []byte {
	start := len(b)
	data := e.Data
	e.Data = nil
	b = appendEntry(b, e)
	return cipher.Seal(b, data, associatedData(b[start:]))
}

// associatedData returns the bytes that are authenticated with an entry's encrypted data. description is the encoded
// index, term and kind, so the data cannot be moved to another entry.
func associatedData(description []byte) []byte { return append([]byte("log "), description...) }

// decodeEntry decodes the entry in a record. Its data may alias the record. It returns fault.Refused if the data was
// encrypted with another key.
func (r *record) decodeEntry(cipher *crypt.LocalCipher) (Entry, error) {
	e, err := readEntry(r.payload)
	if err != nil || r.kind != kindEncrypted {
		return e, err
	}
	associated := associatedData(r.payload[:len(r.payload)-len(e.Data)])
	e.Data, err = cipher.Open(nil, e.Data, associated)
	if err != nil { // the checksum was right, so the key is wrong
		return Entry{}, fault.New("log entry", fault.Refused,
			"entry %d is encrypted with another key than that in identity/", e.Index)
	}
	return e, nil
}

// readEntry decodes the output of appendEntry or appendEncryptedEntry, but decrypts nothing. Data aliases b.
func readEntry(b []byte) (Entry, error) {
	r := wire.NewReader(b)
	e := Entry{Index: r.Uint(), Term: r.Uint(), Kind: r.Byte()}
	e.Data = r.Rest()
	if err := r.Err(); err != nil {
		return Entry{}, err
	}
	if e.Index == 0 || len(e.Data) > DataMax+crypt.LocalOverhead {
		return Entry{}, fault.New("log entry", fault.Corrupt, "entry %d of %d bytes", e.Index, len(e.Data))
	}
	return e, nil
}

// readEntryAt reads the entry whose record is at off and has n bytes of data. It returns fault.Corrupt if the record is
// damaged or missing.
func (s *segment) readEntryAt(off int64, n int, cipher *crypt.LocalCipher) (Entry, error) {
	const varints = 10 + 10 + 1 // the longest index and term, and the kind
	b := make([]byte, min(int64(headerBytes+varints+n+crypt.LocalOverhead+align), s.size-off))
	if _, err := s.file.ReadAt(b, off); errors.Is(err, io.EOF) {
		return Entry{}, fault.New("log read", fault.Corrupt, "segment %d is cut short", s.seq)
	} else if err != nil {
		return Entry{}, disk.WrapError("log read", err)
	}
	rec, ok := parseRecord(b, recordPosition{s.seq, off})
	if !ok || (rec.kind != kindEntry && rec.kind != kindEncrypted) {
		return Entry{}, fault.New("log read", fault.Corrupt, "segment %d at %d", s.seq, off)
	}
	return rec.decodeEntry(cipher)
}
