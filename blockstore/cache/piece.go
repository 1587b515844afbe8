package cache

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/blockstore"
	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/bufpool"
)

// cachedSpan is one file of the cache. The file has the blocks of span, sealed like an extent of their own. Its key
// depends on its whole name, so a file cannot pass for another one.
type cachedSpan struct {
	serial uint64 // tells the order in which pieces were added, and makes their names unique
	span   blockstore.Span
	cipher crypt.KeyNumber

	// Guarded by Cache.mu.
	writeDone chan struct{} // not nil until the file is written; then it is closed
	dropped   bool          // it has left the index
	// A piece is sound if this process has synced it, and has written or read all of it. verifiedModTime is then the
	// modification time of its file, and otherwise 0.
	verifiedModTime int64
}

// newPieceCipher is the cipher of new pieces.
var newPieceCipher = crypt.NumberOf(1)

const (
	nameBytes       = 8 + len(blockstore.ID{}) + 2 + 2 + 1
	pageBytes       = 4096      // files take whole pages of the disk
	uncachedReadMin = 256 << 10 // from this size on, a read bypasses the page cache, and a piece may be read ahead
)

// name returns the serial number, the extent, the first block, the number of blocks and the cipher, in hex.
func (s *cachedSpan) name() string {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, nameBytes), s.serial)
	b = append(b, s.span.Extent[:]...)
	b = binary.BigEndian.AppendUint16(b, uint16(s.span.First))
	b = binary.BigEndian.AppendUint16(b, uint16(s.span.Count))
	return hex.EncodeToString(append(b, byte(s.cipher)))
}

// parseName returns the piece with a name. Other files are left alone.
func parseName(name string) (p *cachedSpan, ok bool) {
	b, err := hex.DecodeString(name)
	if err != nil || len(b) != nameBytes {
		return nil, false
	}
	p = &cachedSpan{serial: binary.BigEndian.Uint64(b), cipher: crypt.KeyNumber(b[28]), span: blockstore.Span{
		Extent: blockstore.ID(b[8:24]),
		First:  uint32(binary.BigEndian.Uint16(b[24:])),
		Count:  uint32(binary.BigEndian.Uint16(b[26:])),
	}}
	return p, p.span.Count > 0 && spanEnd(p.span) <= blockstore.MaxBlocks && p.serial < 1<<63 && p.name() == name
}

// diskBytes returns the bytes that s takes on the disk.
func (s *cachedSpan) diskBytes() int64 { return DiskBytes(s.span) }

// DiskBytes returns the bytes of the cache that the blocks of s take at least.
func DiskBytes(s blockstore.Span) int64 {
	return (blockstore.SealedBytes(s.Count) + pageBytes - 1) / pageBytes * pageBytes
}

func (c *Cache) cipherOf(p *cachedSpan, name string) (*crypt.ExtentCipher, error) {
	sum := sha256.Sum256([]byte(name))
	return c.opts.Key.ExtentCipher(p.cipher, blockstore.ID(sum[:16]))
}

func (c *Cache) pathOf(p *cachedSpan) string { return filepath.Join(c.opts.Dir, p.name()) }

// readPiece decrypts a part of p into dst.
func (c *Cache) readPiece(p *cachedSpan, part blockstore.Span, dst []byte) error {
	name := p.name()
	cipher, err := c.cipherOf(p, name)
	if err != nil {
		return err
	}

	f, err := disk.Dir(c.opts.Dir).Open(name, false)
	if err != nil {
		return err
	}
	defer f.Close()

	part.First -= p.span.First
	runs := part.Runs(p.span.Count)
	off := blockstore.SealedBytes(runs.First)
	n := int(blockstore.SealedBytes(runs.Count))
	b := bufpool.Get(n + disk.AlignSlack)
	defer bufpool.Put(b)

	// The kernel caches the decrypted bytes.
	if uncached, supported := f.(disk.UncachedReader); supported && n >= uncachedReadMin {
		if sealed, ok := uncached.ReadUncached(b, off, n); ok {
			return cipher.Open(dst, part, sealed)
		}
	}
	if _, err := f.ReadAt(b[:n], off); err != nil {
		return err
	}
	return cipher.Open(dst, part, b[:n])
}

// writePiece creates the file of p.
func (c *Cache) writePiece(p *cachedSpan, data []byte) error {
	cipher, err := c.cipherOf(p, p.name())
	if err != nil {
		return err
	}

	sealed := bufpool.Get(int(blockstore.SealedBytes(p.span.Count)))
	defer bufpool.Put(sealed)
	cipher.Seal(sealed, data)

	const flags = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	f, err := disk.OpenFile(c.pathOf(p), flags)
	if errors.Is(err, fs.ErrNotExist) {
		if err = disk.Mkdir(c.opts.Dir); err == nil {
			f, err = disk.OpenFile(c.pathOf(p), flags)
		}
	}
	if err == nil {
		err = errors.Join(f.WriteAll(0, sealed), f.Close())
	}

	if err != nil {
		c.failedWrites.Add(1)
		c.warn("cannot write to the cache; reads use the other peers", err)
	}
	return disk.WrapError("cache", err)
}

// syncPiece makes the file of p durable. It drops the file's pages, because nobody has asked for them.
func (c *Cache) syncPiece(p *cachedSpan) error {
	f, err := disk.Dir(c.opts.Dir).Open(p.name(), false)
	if err != nil {
		return err
	}
	return errors.Join(f.Refresh(), f.Close())
}

// modTime returns the modification time of the file of p, which is never 0.
func (c *Cache) modTime(p *cachedSpan) (int64, error) {
	info, err := os.Stat(c.pathOf(p))
	if err != nil {
		return 0, err
	}
	return info.ModTime().UnixNano() | 1, nil
}

// removeFiles deletes the files of pieces that are not in the index. The next Open finds a file that stays.
func (c *Cache) removeFiles(pieces []*cachedSpan) {
	for _, p := range pieces {
		if err := disk.Dir(c.opts.Dir).Remove(p.name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.warn("cannot remove a file of the cache", err)
		}
	}
}
