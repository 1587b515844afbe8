package state

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"dfs/blockstore/kv"
	"dfs/cluster/raft"
	"dfs/net/fault"
	"dfs/net/wire"
)

// A snapshot is the map at one version, cut into chunks of at most ChunkBytes:
//
//	crc32c of the rest, 4 bytes little-endian
//	index, number of the chunk from 0, 1 if it is the last else 0   varints
//	pairs                                                            varint
//	key, value                                                       byte strings, pairs times
//
// Keys ascend within and across chunks. Only the last chunk is marked as last, so a stream that was cut off is
// recognised.
const (
	ChunkBytes = 1 << 20
	chunkFill  = ChunkBytes - 128<<10 // a chunk above this size takes no further pair; one pair is smaller than 70 KiB
	keyMax     = 1024
	valueMax   = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Snapshot returns the state at Applied. It stays readable while later entries are applied. The caller must close it.
func (m *Machine) Snapshot() (raft.Snapshot, error) {
	r, index := m.At(0)
	return &snapshotReader{index: index, reader: r}, nil
}

type snapshotReader struct {
	index       uint64
	reader      kv.Reader
	nextKey     []byte // first key not yet sent
	chunkNumber uint64
	done        bool
}

func (s *snapshotReader) Index() uint64 { return s.index }
func (s *snapshotReader) Close()        { s.reader.Close() }

func (s *snapshotReader) Next() ([]byte, error) {
	if s.done {
		return nil, nil
	}

	var body []byte
	pairs := uint64(0)
	more := false
	err := s.reader.Scan(nil, s.nextKey, func(k, v []byte) bool {
		if len(body)+len(k)+len(v) > chunkFill && pairs > 0 {
			s.nextKey = append([]byte(nil), k...)
			more = true
			return false
		}
		body = wire.AppendBytes(wire.AppendBytes(body, k), v)
		pairs++
		return true
	})
	if err != nil {
		return nil, fault.Wrap("state snapshot", err)
	}

	s.done = !more
	b := make([]byte, 4, len(body)+40)
	b = wire.AppendUint(b, s.index)
	b = wire.AppendUint(b, s.chunkNumber)
	b = wire.AppendBool(b, s.done)
	b = append(wire.AppendUint(b, pairs), body...)
	binary.LittleEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	s.chunkNumber++
	return b, nil
}

// snapshotChunk is one decoded chunk. Its pairs alias the encoded bytes.
type snapshotChunk struct {
	index, number uint64
	last          bool
	keys, values  [][]byte
}

func decodeChunk(b []byte) (c snapshotChunk, err error) {
	if len(b) < 4 || len(b) > ChunkBytes {
		return c, fault.New("state restore", fault.Invalid, "a chunk of %d bytes", len(b))
	}
	if binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli) {
		return c, fault.New("state restore", fault.Corrupt, "a chunk does not match its sum")
	}

	d := wire.NewReader(b[4:])
	c.index = d.Uint()
	c.number = d.Uint()
	c.last = d.Bool()
	n := d.Count(ChunkBytes)
	for range n {
		k := d.Bytes(keyMax)
		v := d.Bytes(valueMax)
		if d.Err() == nil && len(k) == 0 {
			return c, fault.New("state restore", fault.Invalid, "an empty key")
		}
		c.keys = append(c.keys, k)
		c.values = append(c.values, v)
	}
	return c, d.Done()
}

// Restore replaces the state with a snapshot at index. The function next returns the snapshot in chunks. If Restore
// fails, or the process ends before it is done, the state is incomplete, and New reports that. Restore may be called
// again at once. When it returns, the state is durable, because the log starts anew after it.
func (m *Machine) Restore(index uint64, next func() ([]byte, error)) error {
	if index == 0 {
		return fault.New("state restore", fault.Invalid, "index 0")
	}
	m.Unprepare()
	if err := m.wipe(); err != nil {
		return fault.Wrap("state restore", err)
	}

	installer := snapshotInstaller{store: m.store, index: index}
	if err := installer.run(next); err != nil {
		return err
	}
	if err := m.Flush(context.Background()); err != nil {
		return fault.Wrap("state restore", err)
	}

	m.mu.Lock()
	m.applied = index
	m.floor = index
	m.mu.Unlock()
	if err := errors.Join(m.loadLevel(), m.loadHasNonAdmins()); err != nil {
		return fault.Wrap("state restore", err)
	}
	for _, subscriber := range m.subscribers {
		subscriber.Reset(index)
	}
	return nil
}

// wipe empties the state. Open readers keep theirs.
func (m *Machine) wipe() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = 0
	return m.store.Wipe()
}

// snapshotInstaller writes a snapshot to an empty store. A snapshot may be too large for one transaction, so each
// transaction takes at most one chunk and installPairs pairs. Every transaction needs a version. They are numbered 1, 2
// and so on, and the last one gets the snapshot's index. If the numbers reach that index early, the last transaction
// takes all remaining chunks.
type snapshotInstaller struct {
	store      kv.Store
	index      uint64
	chunkIndex uint64 // index in the chunks; it is below index if the entries between the two have no proposals
	version    uint64 // of tx
	chunkCount uint64 // chunks received
	pairCount  int    // in tx
	tx         kv.Txn
}

// installPairs is the number of pairs that every kv.Store accepts in one transaction, however small they are.
const installPairs = 8192

func (in *snapshotInstaller) run(next func() ([]byte, error)) error {
	defer func() {
		if in.tx != nil {
			in.tx.Close()
		}
	}()
	if err := in.begin(); err != nil {
		return err
	}

	for {
		b, err := next()
		if err != nil {
			return fault.Wrap("state restore", err)
		}
		if b == nil {
			return fault.New("state restore", fault.Invalid, "the snapshot ended early, after %d chunks", in.chunkCount)
		}
		c, err := decodeChunk(b)
		if err != nil {
			return err
		}

		if in.chunkCount == 0 {
			in.chunkIndex = c.index
		}
		if c.index != in.chunkIndex || c.index > in.index || c.number != in.chunkCount {
			return fault.New("state restore", fault.Invalid, "chunk %d of snapshot %d, want %d of %d", c.number,
				c.index, in.chunkCount, in.index)
		}

		in.chunkCount++
		if err := in.writeChunk(c); err != nil {
			return fault.Wrap("state restore", err)
		}
		if c.last {
			return in.finish(next)
		}
	}
}

// begin starts the next transaction. Every transaction except the one for the final version marks the state as
// incomplete.
func (in *snapshotInstaller) begin() error {
	in.version++
	in.pairCount = 0
	in.tx = in.store.Begin(in.version)
	if in.version < in.index {
		return in.tx.Set(incompleteKey, wire.AppendUint(nil, in.index))
	}
	return in.tx.Delete(incompleteKey)
}

func (in *snapshotInstaller) writeChunk(c snapshotChunk) error {
	for i, k := range c.keys {
		if in.pairCount >= installPairs {
			if err := in.nextTx(); err != nil {
				return err
			}
		}
		if err := in.tx.Set(k, c.values[i]); err != nil {
			return err
		}
		in.pairCount++
	}
	if c.last {
		return nil
	}
	return in.nextTx()
}

// nextTx commits the transaction and starts another, if there is a version left for it.
func (in *snapshotInstaller) nextTx() error {
	if in.version >= in.index {
		return nil
	}
	if err := in.tx.Commit(); err != nil {
		return err
	}
	return in.begin()
}

// finish makes the final version.
func (in *snapshotInstaller) finish(next func() ([]byte, error)) error {
	if b, err := next(); err != nil {
		return fault.Wrap("state restore", err)
	} else if b != nil {
		return fault.New("state restore", fault.Invalid, "chunks after the last one")
	}
	if in.version < in.index {
		if err := in.tx.Commit(); err != nil {
			return fault.Wrap("state restore", err)
		}
		in.version = in.index - 1
		if err := in.begin(); err != nil {
			return err
		}
	}

	if err := in.tx.Set(appliedKey, wire.AppendUint(nil, in.index)); err != nil {
		return fault.Wrap("state restore", err)
	}
	return fault.Wrap("state restore", in.tx.Commit())
}
