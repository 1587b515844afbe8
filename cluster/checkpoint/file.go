// Package checkpoint keeps a second copy of the replicated state: one file with the state at some log index. The log is
// never cut beyond that index, so the checkpoint and the log can replace a damaged state without another peer.
//
// The file is a sequence of frames:
//
//	frame    length u32 | crc u32 | payload                    little-endian
//	head     "dfs checkpoint 1", owner, index, encrypted       the first frame; always plain
//	chunk    one chunk of a snapshot (cluster/state)           encrypted if the head says so
//	end      no payload
//
// The crc is CRC-32C over the frame's number and its payload. A new file is written under another name, synced and read
// back from the disk before it replaces the old one. DESIGN.md gives the costs and the reasons.
//
// Each further disk of the peer has a recent copy for package salvage. Its head begins with "dfs checkpoint 2", and
// ends with a time.
package checkpoint

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/state"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	fileName = "state"
	tempName = fileName + ".new"

	magic       = "dfs checkpoint 1"
	copyMagic   = "dfs checkpoint 2"
	frameHeader = 8
	payloadMax  = state.ChunkBytes + crypt.LocalOverhead
	textMax     = 256
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Path returns the path of the checkpoint in dir.
func Path(dir string) string { return filepath.Join(dir, fileName) }

// Header describes a checkpoint.
type Header struct {
	Owner     string // names the cluster, its epoch and the peer
	Index     uint64 // of the newest entry in it
	Encrypted bool
	Taken     int64 // in a copy on a further disk: when this was the newest state; otherwise 0
}

func (h Header) encode() []byte {
	version, taken := magic, []byte(nil)
	if h.Taken != 0 {
		version, taken = copyMagic, wire.AppendInt(nil, h.Taken)
	}
	b := wire.AppendString(wire.AppendString(nil, version), h.Owner)
	return append(wire.AppendBool(wire.AppendUint(b, h.Index), h.Encrypted), taken...)
}

// associatedData returns the associated data of an encrypted chunk.
func (h Header) associatedData(frame uint64) []byte {
	return wire.AppendUint(wire.AppendUint([]byte("checkpoint "), h.Index), frame)
}

func frameChecksum(frame uint64, payload []byte) uint32 {
	return crc32.Update(crc32.Checksum(binary.LittleEndian.AppendUint64(nil, frame), castagnoli), castagnoli, payload)
}

// Reader reads a checkpoint. It changes nothing.
type Reader struct {
	Header
	file       *os.File
	cipher     *crypt.LocalCipher
	frameCount uint64 // read so far
	atEnd      bool
}

// Open opens the checkpoint at path. It returns fault.NotExist if there is none, and fault.Corrupt if its head is
// damaged.
func Open(path string, cipher *crypt.LocalCipher) (*Reader, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fault.New("checkpoint", fault.NotExist, "%s", path)
	}
	if err != nil {
		return nil, disk.WrapError("checkpoint", err)
	}
	r := &Reader{file: f, cipher: cipher}
	if err := r.readHead(); err != nil {
		f.Close()
		return nil, err
	}
	return r, nil
}

func (r *Reader) readHead() error {
	b, err := r.readFrame()
	if err != nil {
		return err
	}

	d := wire.NewReader(b)
	version := d.String(textMax)
	r.Header = Header{Owner: d.String(textMax), Index: d.Uint(), Encrypted: d.Bool()}
	if version == copyMagic {
		version = magic
		r.Taken = d.Int()
	}
	if version != magic || d.Done() != nil {
		return fault.New("checkpoint", fault.Unsupported, "%s was written by a newer dfs", r.file.Name())
	}
	return nil
}

// Next returns the next chunk for state.Machine.Restore, or nil at the end. It returns fault.Corrupt if the file is
// damaged or cut short, and fault.Refused if it is encrypted with another key.
func (r *Reader) Next() ([]byte, error) {
	if r.atEnd {
		return nil, nil
	}

	associated := r.associatedData(r.frameCount)
	b, err := r.readFrame()
	if err != nil {
		return nil, err
	}
	r.atEnd = len(b) == 0
	if r.atEnd {
		return nil, nil
	}

	if !r.Encrypted {
		return b, nil
	}
	if b, err = r.cipher.Open(nil, b, associated); err != nil { // the sum is right, so the bytes are, too
		return nil, fault.New("checkpoint", fault.Refused, "%s is encrypted with another key", r.file.Name())
	}
	return b, nil
}

func (r *Reader) readFrame() ([]byte, error) {
	var header [frameHeader]byte
	if err := r.readFull(header[:]); err != nil {
		return nil, err
	}

	n := binary.LittleEndian.Uint32(header[:])
	if n > payloadMax {
		return nil, r.corruptError("has a wrong length")
	}
	b := make([]byte, n)
	if err := r.readFull(b); err != nil {
		return nil, err
	}

	if binary.LittleEndian.Uint32(header[4:]) != frameChecksum(r.frameCount, b) {
		return nil, r.corruptError("does not match its sum")
	}
	r.frameCount++
	return b, nil
}

func (r *Reader) readFull(b []byte) error {
	_, err := io.ReadFull(r.file, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return r.corruptError("is cut short")
	}
	return disk.WrapError("checkpoint", err)
}

func (r *Reader) corruptError(problem string) error {
	return fault.New("checkpoint", fault.Corrupt, "%s: frame %d %s", r.file.Name(), r.frameCount, problem)
}

// Close closes the file.
func (r *Reader) Close() error { return r.file.Close() }

// Verify reads the whole checkpoint at path. It returns the errors of Open and Next.
func Verify(path string, cipher *crypt.LocalCipher) (Header, error) {
	r, err := Open(path, cipher)
	if err != nil {
		return Header{}, err
	}
	defer r.Close()
	for {
		if b, err := r.Next(); b == nil {
			return r.Header, err
		}
	}
}

// writeTemp writes the chunks from next to tempName in dir, syncs them, and verifies them on the disk. It calls
// checkRoom before it writes more bytes. After an error the file is gone.
func writeTemp(
	dir string, h Header, cipher *crypt.LocalCipher, next func() ([]byte, error), checkRoom func(int64) error,
) error {
	if err := disk.MkdirAll(dir); err != nil {
		return disk.WrapError("checkpoint", err)
	}
	return writeTempIn(dir, h, cipher, next, checkRoom)
}

// writeTempIn is writeTemp for a directory that must exist, because its disk may not be mounted.
func writeTempIn(
	dir string, h Header, cipher *crypt.LocalCipher, next func() ([]byte, error), checkRoom func(int64) error,
) error {
	f, err := disk.Dir(dir).Open(tempName, true)
	if err != nil {
		return disk.WrapError("checkpoint", err)
	}
	w := frameWriter{file: f, checkRoom: checkRoom}
	err = disk.WrapError("checkpoint", errors.Join(w.writeAll(h, cipher, next), f.Close()))

	// Only a file that can be read back may replace the old checkpoint.
	if err == nil {
		_, err = Verify(filepath.Join(dir, tempName), cipher)
	}
	if err != nil {
		removeTemp(dir)
	}
	return err
}

// removeTemp removes an unfinished checkpoint. If that fails, the next attempt overwrites it.
func removeTemp(dir string) { disk.Remove(filepath.Join(dir, tempName)) }

// frameWriter writes the frames of one file.
type frameWriter struct {
	file       disk.File
	checkRoom  func(int64) error
	offset     int64
	frameCount uint64
}

func (w *frameWriter) writeAll(h Header, cipher *crypt.LocalCipher, next func() ([]byte, error)) error {
	if err := w.file.Truncate(0); err != nil {
		return err
	}

	for b := h.encode(); len(b) > 0; {
		err := w.writeFrame(b)
		if err == nil {
			b, err = next()
		}
		if err != nil {
			return err
		}
		if len(b) > 0 && h.Encrypted {
			b = cipher.Seal(nil, b, h.associatedData(w.frameCount))
		}
	}

	// The empty frame marks the end, so a reader notices a file that was cut short.
	if err := w.writeFrame(nil); err != nil {
		return err
	}
	return w.file.Refresh()
}

func (w *frameWriter) writeFrame(payload []byte) error {
	size := int64(frameHeader + len(payload))
	if err := w.checkRoom(size); err != nil {
		return err
	}

	header := binary.LittleEndian.AppendUint32(nil, uint32(len(payload)))
	header = binary.LittleEndian.AppendUint32(header, frameChecksum(w.frameCount, payload))
	if err := w.file.WriteAll(w.offset, header, payload); err != nil {
		return err
	}
	// Otherwise one large sync at the end would delay the syncs of the log.
	if h, ok := w.file.(disk.PageCacheHinter); ok {
		h.StartWriteback(w.offset, size)
	}

	w.offset += size
	w.frameCount++
	return nil
}

// commitTemp makes the temporary file the checkpoint.
func commitTemp(dir string) error {
	if err := disk.Rename(filepath.Join(dir, tempName), Path(dir)); err != nil {
		return disk.WrapError("checkpoint", err)
	}
	return disk.WrapError("checkpoint", errors.Join(disk.Dir(dir).Sync(), disk.Dir(filepath.Dir(dir)).Sync()))
}
