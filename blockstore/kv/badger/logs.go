package badger

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/y"
)

// A memtable's log begins with the number of its key and a nonce. Each entry has two bytes of flags, three varints
// (the lengths of key and value, and an expiry), the key, the value and a sum. Zeros follow the last entry.
const (
	logKeyID        = 8
	logHeader       = logKeyID + 12
	entryHeader     = 2 + 2*binary.MaxVarintLen32 + binary.MaxVarintLen64
	txnEndFlag      = 1 << 7        // flag of the entry that ends a transaction
	txnEndKeyPrefix = "!badger!txn" // its key begins with this
)

// trimLogs leaves only whole transactions in the logs of memtables, without a hole between them. It reports whether it
// has removed logs because of damage. DESIGN.md gives the reasons.
func (c *tableCatalog) trimLogs() (reverted bool, err error) {
	values, err := filesOf(c.dir, ".vlog") // they hold no values, and badger makes a new one
	if err == nil {
		err = removeAll(values)
	}
	if err != nil {
		return false, err
	}

	logs, err := filesOf(c.dir, ".mem")
	if err != nil {
		return false, err
	}
	if c.manifestTorn { // a table may be missing between the other tables and the logs
		return len(logs) > 0, removeAll(logs)
	}

	for i, name := range logs {
		laterLogs := logs[i+1:]
		end, damaged, err := c.scanLog(name, len(laterLogs) > 0)
		if err == nil && damaged {
			err = removeAll(laterLogs)
		}
		if err == nil && end == 0 {
			err = os.Remove(name)
		} else if err == nil {
			err = os.Truncate(name, end)
		}
		if err != nil || damaged {
			return damaged, err
		}
	}
	return false, nil
}

// scanLog returns where the whole transactions of a log end, or 0 if it has none. A complete log, which badger has
// stopped writing to, is damaged if anything but zeros follows them.
func (c *tableCatalog) scanLog(name string, complete bool) (end int64, damaged bool, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, false, err
	}

	end, err = c.findLastTxnEnd(bufio.NewReaderSize(f, 64<<10), info.Size())
	if err != nil || !complete {
		return end, false, err
	}

	chunk := make([]byte, 64<<10)
	zeros := make([]byte, 64<<10)
	for at := max(end, logHeader); at < info.Size() && !damaged; at += int64(len(chunk)) {
		n, err := f.ReadAt(chunk, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, false, err
		}
		damaged = !bytes.Equal(chunk[:n], zeros[:n])
	}
	return end, damaged, nil
}

// findLastTxnEnd reads a log of size bytes up to the first entry that is not valid, and returns the end of the last
// transaction before that entry.
func (c *tableCatalog) findLastTxnEnd(r *bufio.Reader, size int64) (end int64, err error) {
	if size < logHeader {
		return 0, nil
	}

	header := make([]byte, logHeader)
	if _, err := io.ReadFull(r, header); err != nil {
		return 0, err
	}
	key, err := c.key(binary.BigEndian.Uint64(header))
	if err != nil {
		return 0, nil // the header is damaged, or was not written yet
	}

	var entry []byte
	for at := int64(logHeader); ; at += int64(len(entry)) {
		head, err := r.Peek(int(min(entryHeader, size-at)))
		if err != nil {
			return 0, err
		}
		body, length := entryLength(head)
		if length == 0 || length > size-at {
			return end, nil
		}

		entry = slices.Grow(entry[:0], int(length))[:length]
		if _, err := io.ReadFull(r, entry); err != nil {
			return 0, err
		}
		checksummedPart := entry[:length-crc32.Size]
		if crc32.Checksum(checksummedPart, y.CastagnoliCrcTable) !=
			binary.BigEndian.Uint32(entry[len(checksummedPart):]) {
			return end, nil
		}

		if entry[0]&txnEndFlag == 0 {
			continue
		}
		// No sum covers the nonce, but a wrong nonce garbles the known key.
		nonce := binary.BigEndian.AppendUint32(slices.Clip(header[logKeyID:]), uint32(at))
		pair := checksummedPart[body:]
		if key != nil {
			pair, err = y.XORBlockAllocate(pair, key, nonce)
		}
		if err != nil || !bytes.HasPrefix(pair, []byte(txnEndKeyPrefix)) {
			return end, err
		}
		end = at + length
	}
}

// entryLength returns where the key of an entry begins, and the length of the entry. Both are 0 if head is not the
// beginning of an entry.
func entryLength(head []byte) (body int, length int64) {
	var fields [3]uint64
	body = 2
	for i := range fields {
		v, n := binary.Uvarint(head[min(body, len(head)):])
		if n <= 0 {
			return 0, 0
		}
		fields[i] = v
		body += n
	}
	key := fields[0]
	value := fields[1]
	if key == 0 || key > 1<<16 || value > 1<<31 {
		return 0, 0
	}
	return body, int64(body) + int64(key+value) + crc32.Size
}

// filesOf returns the paths of badger's numbered files with an extension, the oldest first.
func filesOf(dir, ext string) (paths []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ext {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	slices.SortFunc(paths, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
	return paths, err
}

// removeAll removes the newest file first, so that an interruption leaves no hole.
func removeAll(paths []string) error {
	for _, path := range slices.Backward(paths) {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}
