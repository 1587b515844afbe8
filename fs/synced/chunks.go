package synced

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"path"
	"strconv"
)

// The hashes of the chunks of each large file lie in chunksDir, under the number of its inode on the drive. They may be
// lost, damaged or outdated at any time, which costs one whole copy. So they are never synced.

const (
	chunksDir   = StateDir + "/chunks"
	chunksMagic = "dfs chunks 1\n"
)

// chunkRules say which files have chunks, and of which size.
type chunkRules struct {
	bytesMin, bytesMax int64 // of a chunk
	countMax           int64 // a file with more chunks gets larger ones
	cloneMin           int64 // the mount would read and write a shorter range, and so move it twice
}

var defaultChunkRules = chunkRules{bytesMin: 64 << 10, bytesMax: 16 << 20, countMax: 1 << 18, cloneMin: 1<<20 + 512}

// chunkBytes returns the size of the chunks of a file, or 0 if it has none.
func (c chunkRules) chunkBytes(size int64) int64 {
	for n := c.bytesMin; size >= c.cloneMin && n <= c.bytesMax; n *= 2 {
		if size <= n*c.countMax {
			return n
		}
	}
	return 0
}

// chunkHasher hashes each chunk of the bytes that are written to it.
type chunkHasher struct {
	chunkBytes int64
	sums       []byte    // of the ended chunks
	open       hash.Hash // of the next one
	openBytes  int64
}

func newChunkHasher(chunkBytes int64) *chunkHasher {
	return &chunkHasher{chunkBytes: chunkBytes, open: sha256.New()}
}

func (c *chunkHasher) write(p []byte) {
	for len(p) > 0 {
		n := min(int64(len(p)), c.chunkBytes-c.openBytes)
		c.open.Write(p[:n])
		c.openBytes += n
		p = p[n:]
		if c.openBytes == c.chunkBytes {
			c.endChunk()
		}
	}
}

// endChunk must be called at the end of the file.
func (c *chunkHasher) endChunk() {
	if c.openBytes > 0 {
		c.sums = c.open.Sum(c.sums)
		c.open.Reset()
		c.openBytes = 0
	}
}

// sameChunk reports whether two lists of hashes both have chunk i, with the same bytes.
func sameChunk(a, b []byte, i int64) bool {
	from, to := i*sha256.Size, (i+1)*sha256.Size
	return to <= int64(min(len(a), len(b))) && bytes.Equal(a[from:to], b[from:to])
}

// chunkedFile is the file on the drive to which a list of hashes belongs. A drive that is restored from a backup stays
// in its era, and uses inodes and versions again. So the digest is a part of it, too.
type chunkedFile struct {
	ContentID
	size, chunkBytes int64
	digest           fileHash
}

func chunksPath(ino uint64) string { return join(chunksDir, strconv.FormatUint(ino, 16)) }

// seal returns the checksum with which a file of hashes ends. That file does not store f, so it is of use only to a
// reader who expects the very same f.
func (f chunkedFile) seal(sums []byte) []byte {
	head := []byte(chunksMagic)
	for _, n := range []uint64{f.Ino, f.Version, uint64(f.size), uint64(f.chunkBytes), uint64(len(f.Era))} {
		head = binary.BigEndian.AppendUint64(head, n)
	}

	sum := sha256.New()
	for _, part := range [][]byte{head, []byte(f.Era), f.digest[:], sums} {
		sum.Write(part)
	}
	return sum.Sum(nil)
}

// loadChunks returns the hashes of f's chunks, or nil.
func (r *syncRound) loadChunks(f chunkedFile) []byte {
	count := (f.size + f.chunkBytes - 1) / f.chunkBytes
	stored := make([]byte, (count+1)*sha256.Size)
	err := r.trees[local].Read(chunksPath(f.Ino), func(in io.Reader) error {
		_, err := io.ReadFull(in, stored)
		return err
	})

	sums, seal := stored[:count*sha256.Size], stored[count*sha256.Size:]
	if err != nil || !bytes.Equal(seal, f.seal(sums)) {
		return nil
	}
	return sums
}

func (r *syncRound) saveChunks(f chunkedFile, sums []byte) {
	t := r.trees[local]
	if ensureExists(t, chunksDir, FileInfo{Kind: Dir, Perm: 0o700}) != nil {
		return
	}
	t.Unlink(chunksPath(f.Ino))
	as := FileInfo{Kind: File, Perm: 0o600, Mtime: r.opts.Now().UnixNano()}
	t.Create(chunksPath(f.Ino), as, "", bytes.NewReader(append(sums, f.seal(sums)...)))
}

// sweepChunks removes the hashes of the files that the base lacks.
func (r *syncRound) sweepChunks() {
	t := r.trees[local]
	unused, err := t.List(chunksDir)
	if err != nil {
		return
	}

	r.base.top.walk(".", func(_ string, n *lastSyncedTreeNode) {
		if r.chunking.chunkBytes(n.info[drive].Size) > 0 {
			delete(unused, path.Base(chunksPath(n.info[drive].Ino)))
		}
	})
	for _, name := range sortedKeys(unused) {
		t.Unlink(join(chunksDir, name))
	}
}
