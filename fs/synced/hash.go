package synced

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"path"
)

// indexBytesMax is the size up to which git's index is parsed. Every change of a larger one counts.
const indexBytesMax = 32 << 20

// hashingReader hashes the bytes that are read through it.
type hashingReader struct {
	ctx      context.Context
	in       io.Reader
	sum      hash.Hash
	head     []byte // the first bytes
	headMax  int
	size     int64
	err      error           // of in
	progress func(bytes int) // may be nil
	chunks   *chunkHasher    // may be nil
}

func newHashingReader(ctx context.Context, name string, in io.Reader) *hashingReader {
	h := &hashingReader{ctx: ctx, in: in, sum: sha256.New(), headMax: len(sqliteMagic)}
	if isGitIndex(name) {
		h.headMax = indexBytesMax
	}
	return h
}

func isGitIndex(name string) bool { return path.Base(name) == gitIndex && inGitDir(name) }

func (h *hashingReader) Read(p []byte) (int, error) {
	if err := context.Cause(h.ctx); err != nil {
		return 0, err
	}
	n, err := h.in.Read(p)
	h.sum.Write(p[:n])
	if h.chunks != nil {
		h.chunks.write(p[:n])
	}
	h.head = append(h.head, p[:min(n, h.headMax-len(h.head))]...)
	h.size += int64(n)
	if err != io.EOF {
		h.err = err
	}
	if h.progress != nil {
		h.progress(n)
	}
	return n, err
}

func (h *hashingReader) digest() fileHash {
	if h.size == int64(len(h.head)) {
		if d, ok := hashIndex(h.head); ok {
			return d
		}
	}
	return fileHash(h.sum.Sum(nil))
}

// hashFile returns the digest that a file has under the name as.
func (r *syncRound) hashFile(s pairSide, name, as string) (digest fileHash, err error) {
	err = r.trees[s].Read(name, func(in io.Reader) error {
		h := newHashingReader(r.ctx, as, in)
		_, err := io.Copy(io.Discard, h)
		digest = h.digest()
		return err
	})
	return digest, onSide(s, err)
}

// hashIndex hashes git's index without the parts that a mere "git status" rewrites: the cached results of stat, and the
// optional extensions. See gitformat-index(5).
func hashIndex(b []byte) (digest fileHash, ok bool) {
	const headBytes, statBytes, modeAt = 12, 40, 24
	if len(b) < headBytes+sha1.Size || string(b[:4]) != "DIRC" {
		return digest, false
	}

	// The index does not name its hash function. A repository with SHA-256 is known by the checksum at the end.
	idBytes := sha1.Size
	if end := len(b) - sha256.Size; end >= headBytes && sha256.Sum256(b[:end]) == fileHash(b[end:]) {
		idBytes = sha256.Size
	}

	version := binary.BigEndian.Uint32(b[4:])
	entries := binary.BigEndian.Uint32(b[8:])
	if version < 2 || version > 4 {
		return digest, false
	}

	sum := sha256.New()
	sum.Write(b[:headBytes])
	b = b[headBytes : len(b)-idBytes]
	for range entries {
		n := indexEntryBytes(b, statBytes+idBytes, version)
		if n == 0 || n > len(b) {
			return digest, false
		}
		sum.Write(b[modeAt : modeAt+4])
		sum.Write(b[statBytes:n])
		b = b[n:]
	}

	for len(b) >= 8 {
		n := 8 + int64(binary.BigEndian.Uint32(b[4:]))
		if n > int64(len(b)) {
			break
		}
		if optional := 'A' <= b[0] && b[0] <= 'Z'; !optional {
			sum.Write(b[:n])
		}
		b = b[n:]
	}
	return fileHash(sum.Sum(nil)), len(b) == 0
}

// indexEntryBytes returns the length of the entry with which b begins, or 0.
func indexEntryBytes(b []byte, flagsAt int, version uint32) int {
	n := flagsAt + 2
	if n < len(b) && b[flagsAt]&0x40 != 0 { // further flags follow
		n += 2
	}
	for more := version == 4; more && n < len(b); n++ { // a number tells how much of the last name to drop
		more = b[n]&0x80 != 0
	}
	name := bytes.IndexByte(b[min(n, len(b)):], 0)
	switch {
	case name < 0:
		return 0
	case version == 4:
		return n + name + 1
	}
	return (n + name + 8) &^ 7
}
