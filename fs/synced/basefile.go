package synced

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// The file of the base is a row of records. Each begins with its length, the checksum of the length, and the checksum
// of the rest. A save appends one record.

const (
	plainFormat    = 1
	versionsFormat = 2 // each change ends with its version
	headBytes      = 12
	textMax        = 1 << 20
)

var (
	errDamaged   = errors.New("the base is damaged")
	errNewerBase = fault.Advise(errors.New("a newer version of dfs has synced this folder"), "update dfs")
)

// baselineLogFile describes the file from which a base can be loaded.
type baselineLogFile struct {
	ino         uint64
	size        int64
	changeCount int
	hasTornEnd  bool // its end is unknown, so nothing can be appended
}

type baselineLogRecord struct {
	format  byte
	serial  uint64
	era     string
	changes []baselinePathUpdate
}

func (r *baselineLogRecord) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.serial)
	wire.String(f, &r.era, textMax)
	wire.List(f, &r.changes, 1<<20, func(c *baselinePathUpdate) {
		wire.String(f, &c.path, textMax)
		wire.String(f, &c.from, textMax)
		wire.Byte(f, &c.phase)
		wire.Byte(f, &c.target)
		if c.phase > statusAbandoned || c.target > drive {
			f.Fail(errDamaged)
		}
		wire.Fixed(f, c.hash[:])

		for s := range c.info {
			i := &c.info[s]
			perm := uint32(c.info[s].Perm)
			wire.Byte(f, &i.Kind)
			wire.Uints(f, &i.Ino)
			wire.Ints(f, &i.Size, &i.Mtime, &i.Ctime)
			wire.Uint32s(f, &perm)
			wire.Bools(f, &i.Foreign)
			i.Perm = uint16(perm)
		}

		if r.format == versionsFormat {
			wire.Uints(f, &c.version)
		}
	})
}

// encode uses the shorter plain format if no change has a version.
func (r baselineLogRecord) encode() []byte {
	r.format = plainFormat
	if slices.ContainsFunc(r.changes, func(c baselinePathUpdate) bool { return c.version != 0 }) {
		r.format = versionsFormat
	}
	return fillHeader(wire.AppendFields(append(make([]byte, headBytes), r.format), r.fields))
}

// fillHeader fills in the head of a record.
func fillHeader(b []byte) []byte {
	binary.BigEndian.PutUint32(b, uint32(len(b)-headBytes))
	binary.BigEndian.PutUint32(b[4:], crc32.ChecksumIEEE(b[:4]))
	binary.BigEndian.PutUint32(b[8:], crc32.ChecksumIEEE(b[headBytes:]))
	return b
}

// bodyLength returns the length in the head with which b begins, or 0 if it has no sound head.
func bodyLength(b []byte) int64 {
	if len(b) < headBytes || binary.BigEndian.Uint32(b[4:]) != crc32.ChecksumIEEE(b[:4]) {
		return 0
	}
	return int64(binary.BigEndian.Uint32(b))
}

func beginsWithRecord(b []byte) bool {
	n := bodyLength(b)
	return n > 0 && headBytes+n <= int64(len(b)) &&
		binary.BigEndian.Uint32(b[8:]) == crc32.ChecksumIEEE(b[headBytes:headBytes+n])
}

func (l *lastSyncedTree) applyRecord(r baselineLogRecord) {
	l.serial = r.serial
	l.era = r.era
	l.file.changeCount += len(r.changes) + 1
	for _, c := range r.changes {
		l.apply(c)
	}
}

// readBase returns errDamaged only for bytes that it could read.
func readBase(file io.Reader) (*lastSyncedTree, error) {
	b := newLastSyncedTree([2]FileInfo{}, "")
	in := bufio.NewReader(file)
	var recordBuf bytes.Buffer
	for {
		_, err := io.CopyN(&recordBuf, in, headBytes)
		if err == nil {
			_, err = io.CopyN(&recordBuf, in, bodyLength(recordBuf.Bytes()))
		}
		if err != nil && err != io.EOF {
			return nil, err
		}
		if !beginsWithRecord(recordBuf.Bytes()) {
			break
		}

		body := recordBuf.Bytes()[headBytes:]
		r := baselineLogRecord{format: body[0]}
		if r.format != plainFormat && r.format != versionsFormat {
			return nil, errNewerBase
		} else if wire.ReadFields(body[1:], r.fields) != nil {
			return nil, errDamaged
		}
		b.applyRecord(r)
		b.file.size += int64(recordBuf.Len())
		recordBuf.Reset()
	}

	if _, err := recordBuf.ReadFrom(in); err != nil {
		return nil, err
	}
	b.file.hasTornEnd = recordBuf.Len() > 0
	for rest := recordBuf.Bytes(); len(rest) > 0; rest = rest[1:] {
		if beginsWithRecord(rest) { // so the bad record was not the last one
			return nil, errDamaged
		}
	}

	if b.top.kind() != Dir {
		return nil, errDamaged
	}
	return b, nil
}

// appendChanges makes changes durable, and then applies them.
func (l *lastSyncedTree) appendChanges(t Tree, serial uint64, changes []baselinePathUpdate) error {
	// A torn file cannot be appended to, and one that is mostly history is compacted.
	if l.file.hasTornEnd || l.file.changeCount > 3*l.nodeCount+4*batchFiles {
		if err := l.rewrite(t); err != nil && l.file.hasTornEnd { // a full disk may still have room for one record
			return err
		}
	}

	r := baselineLogRecord{serial: serial, era: l.era, changes: changes}
	data := r.encode()

	// After a failed write the end of the file is unknown, so it counts as torn until the sync has succeeded.
	l.file.hasTornEnd = true
	if err := t.WriteAt(basePath, data, l.file.size); err != nil {
		return err
	}
	if err := syncPaths(t, basePath); err != nil {
		return err
	}

	l.file.hasTornEnd = false
	l.file.size += int64(len(data))
	l.applyRecord(r)
	return nil
}

// rewrite replaces the file by one without history.
func (l *lastSyncedTree) rewrite(t Tree) error {
	const draft = basePath + ".new"
	if err := ignoreAbsent(t.Unlink(draft)); err != nil {
		return err
	}
	info, err := l.writeTo(t, draft)
	if err != nil {
		t.Unlink(draft) // or else the next try does
		return err
	}

	l.file.hasTornEnd = true
	if err := t.Rename(draft, basePath, Replace); err != nil {
		return err
	}
	if err := syncPaths(t, StateDir); err != nil {
		return err
	}
	l.file = baselineLogFile{ino: info.Ino, size: info.Size, changeCount: l.nodeCount}
	return nil
}

func (l *lastSyncedTree) writeTo(t Tree, name string) (FileInfo, error) {
	err := t.Create(name, FileInfo{Kind: File, Perm: 0o600}, "", bytes.NewReader(nil))
	r := baselineLogRecord{serial: l.serial, era: l.era}
	size := int64(0)
	flush := func() {
		if err == nil {
			data := r.encode()
			err = t.WriteAt(name, data, size)
			size += int64(len(data))
		}
		r.changes = r.changes[:0]
	}

	l.top.walk(".", func(path string, n *lastSyncedTreeNode) {
		r.changes = append(r.changes, baselinePathUpdate{path: path, lastSyncedFileState: n.lastSyncedFileState})
		if len(r.changes) == batchFiles {
			flush()
		}
	})
	for _, c := range l.intents {
		r.changes = append(r.changes, c)
	}
	flush()

	if err == nil {
		err = syncPaths(t, name)
	}
	if err != nil {
		return FileInfo{}, err
	}
	return t.Stat(name)
}

func syncPaths(t Tree, paths ...string) error { return errors.Join(t.Sync(paths)...) }
