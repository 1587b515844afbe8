// Package journal stores the changes of a mount that the log does not have yet, so that they survive a crash of the
// daemon: ops in their order, and the bytes of files that were closed before they were flushed. It is written without
// syncs. So it covers a crash of the daemon, not of the machine.
//
// A journal is a few files of records. A record is live until Done is called for it. The oldest file is deleted when it
// has no live records. So the journal is only as long as the changes in flight, and empty after a clean end.
//
// After a power cut, any record may be missing. That is dangerous, because some records revoke earlier ones: without
// the revoking record, a replay would bring back old data. So each file names the boot of the machine in which it was
// written, and files from another boot are never replayed (unsealed.go). Only Seal and Close make a file valid after
// any boot: they sync the file, and then clear the boot in its header. For the same reason a journal is given up as a
// whole if its disk fails (Disable).
//
// On disk, with lengths in bytes: "dfsj" (4), version (1), session (8), checksum of the boot's name, or 0 if sealed
// (8), all little-endian; CRC-32C of these (4). Then records: length of the body (4), CRC-32C of the rest (4), kind
// (1), body. A truncated or damaged record ends its file, and a damaged file is never deleted. The highest bit of the
// kind means that the body is encrypted.
package journal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const (
	version         = 2
	fileHeaderLen   = 4 + 1 + 8 + 8 + 4
	recordHeaderLen = 4 + 4 + 1
	bodyMax         = 16 << 20
	rotateSize      = 8 << 20   // a longer file is not continued
	trimSize        = 256 << 10 // a longer file is truncated when it has no live records
	defaultMax      = 256 << 20
	sealedBoot      = 0       // in place of the boot's checksum: valid after any boot
	smallRecordMax  = 64      // records up to this size may exceed Options.Max: they revoke others
	bufferMax       = 1 << 20 // larger buffers are not kept
	encryptedBit    = 1 << 7  // bit of a record's kind
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Record is one record of an earlier session's journal.
type Record struct {
	Kind byte
	Body []byte
}

// Leftover is the journal of an earlier session, in order.
type Leftover struct {
	Session uint64
	Records []Record
	Ended   time.Time // approximate time of the last record
	Gaps    bool      // records of another run of the machine are left out
}

// Options are the options of a Journal. The zero value works.
type Options struct {
	Max int64 // bytes of all files; default 256 MiB

	// Boot returns the boot of the machine that the journal's directory lies on; nil means disk.MountIDOf. With
	// disk.UnknownMount every unclean stop counts as a crash of the machine: files are ignored unless they were closed.
	Boot func(dir string) disk.MountID

	Cipher *crypt.LocalCipher // encrypts the bodies of records; nil: they are stored as they are

	Disabling func() // is called before Disable deletes the records; may be nil
}

// Journal is the journal of one session. It is safe for concurrent use.
type Journal struct {
	dir  string
	opts Options
	boot disk.MountID

	mu             sync.Mutex
	session        uint64
	files          []*journalFile // the last one is written to
	nextFileNum    int
	size           int64
	buf            []byte
	plainBuf       []byte
	oldPaths       []string          // files of earlier sessions
	validPaths     []string          // the valid ones among them
	damagedFiles   []string          // names of those that have more than could be read
	sessionByPath  map[string]uint64 // of the old files
	unsealedByPath map[string]uint64 // the old files that Forget keeps for a rescue, with their sessions
	disabled       bool
	sealed         bool
	sealErr        error
}

type journalFile struct {
	handle      disk.File
	path        string
	size        int64
	liveRecords int // number of live records

	hasPlaintext bool // some of its records are not encrypted
}

// Ticket identifies a live record.
type Ticket struct{ file *journalFile }

// Open opens the journal in dir for a new session, and creates dir if necessary. It returns the journals of earlier
// sessions; their files stay until Forget. Sessions of another run of the machine have no records, unless they were
// closed. It returns fault.Refused if records are encrypted with another key than that of Options.Cipher.
func Open(dir string, session uint64, opts Options) (*Journal, []Leftover, error) {
	if opts.Max == 0 {
		opts.Max = defaultMax
	}
	if err := disk.MkdirAll(dir); err != nil {
		return nil, nil, fault.WrapKind("journal", fault.KindOf(err), err)
	}
	if opts.Boot == nil {
		opts.Boot = disk.MountIDOf
	}

	j := &Journal{
		dir:            dir,
		opts:           opts,
		boot:           opts.Boot(dir),
		session:        session,
		unsealedByPath: map[string]uint64{},
		sessionByPath:  map[string]uint64{},
	}
	numbers, err := j.fileNumbers()
	if err != nil {
		return nil, nil, err
	}

	var leftovers []Leftover
	for _, n := range numbers {
		path := j.path(n)
		j.nextFileNum = n + 1
		b, err := os.ReadFile(path)
		info, serr := os.Stat(path)
		if err = cmp.Or(err, serr); err != nil {
			return nil, nil, fault.WrapKind("journal", fault.KindOf(err), err)
		}

		fileSession, boot, records, hasHeader := parseFile(b)
		valid := hasHeader && (boot == sealedBoot || (j.boot != disk.UnknownMount && boot == bootSum(j.boot)))

		// A kill leaves at most a part of a header or of one record. Anything longer that cannot be read is damage.
		if (!hasHeader && len(bytes.TrimRight(b, "\x00")) > fileHeaderLen) || (valid && endsInDamage(b, records)) {
			j.damagedFiles = append(j.damagedFiles, filepath.Base(path))
		} else {
			j.oldPaths = append(j.oldPaths, path)
			j.sessionByPath[path] = fileSession
		}
		if !hasHeader {
			continue
		}

		// The file waits for a rescue, unless the loop below finds that its session has no gaps.
		if slices.Contains(j.oldPaths, path) {
			j.unsealedByPath[path] = fileSession
		}

		gaps := false
		if valid {
			j.validPaths = append(j.validPaths, path)
		} else {
			records, gaps = nil, len(records) > 0
		}
		if err := j.decrypt(fileSession, records); err != nil {
			return nil, nil, err
		}

		if k := len(leftovers); k > 0 && leftovers[k-1].Session == fileSession {
			leftovers[k-1].Records = append(leftovers[k-1].Records, records...)
			leftovers[k-1].Ended = info.ModTime()
			leftovers[k-1].Gaps = leftovers[k-1].Gaps || gaps
		} else {
			leftovers = append(leftovers, Leftover{fileSession, records, info.ModTime(), gaps})
		}
	}

	for i, l := range leftovers {
		if l.Gaps {
			leftovers[i].Records = nil // the power may have failed when only the newest files were sealed
		} else {
			maps.DeleteFunc(j.unsealedByPath, func(_ string, s uint64) bool { return s == l.Session })
		}
	}
	return j, leftovers, nil
}

func (j *Journal) path(n int) string { return filepath.Join(j.dir, fmt.Sprintf("journal.%08d", n)) }

func (j *Journal) fileNumbers() (ns []int, err error) {
	es, err := os.ReadDir(j.dir)
	if err != nil {
		return nil, fault.WrapKind("journal", fault.KindOf(err), err)
	}
	for _, e := range es {
		if s, ok := strings.CutPrefix(e.Name(), "journal."); ok {
			if n, err := strconv.Atoi(s); err == nil {
				ns = append(ns, n)
			}
		}
	}
	slices.Sort(ns)
	return ns, nil
}

// parseFile reads the intact records of a file.
func parseFile(b []byte) (session, boot uint64, records []Record, ok bool) {
	const sum = fileHeaderLen - 4
	if len(b) < fileHeaderLen || string(b[:4]) != "dfsj" || b[4] != version ||
		binary.LittleEndian.Uint32(b[sum:]) != crc32.Checksum(b[:sum], castagnoli) {
		return 0, 0, nil, false
	}

	session = binary.LittleEndian.Uint64(b[5:])
	boot = binary.LittleEndian.Uint64(b[13:])
	for b = b[fileHeaderLen:]; len(b) >= recordHeaderLen; {
		n := int(binary.LittleEndian.Uint32(b))
		if n > bodyMax+crypt.LocalOverhead || len(b) < recordHeaderLen+n ||
			binary.LittleEndian.Uint32(b[4:]) != crc32.Checksum(b[8:recordHeaderLen+n], castagnoli) {
			break
		}
		records = append(records, Record{Kind: b[8], Body: b[recordHeaderLen : recordHeaderLen+n]})
		b = b[recordHeaderLen+n:]
	}
	return session, boot, records, true
}

// endsInDamage reports whether the bytes after the intact records rs of the file b are more than a part of one record,
// which a kill may leave.
func endsInDamage(b []byte, rs []Record) bool {
	b = b[fileHeaderLen:]
	for _, r := range rs {
		b = b[recordHeaderLen+len(r.Body):]
	}
	if len(b) < recordHeaderLen {
		return false
	}
	n := int64(binary.LittleEndian.Uint32(b))
	return n > bodyMax+crypt.LocalOverhead || recordHeaderLen+n <= int64(len(b))
}

// decrypt replaces the encrypted bodies among those of a session.
func (j *Journal) decrypt(session uint64, rs []Record) error {
	for i := range rs {
		r := &rs[i]
		if r.Kind&encryptedBit == 0 {
			continue
		}
		r.Kind &^= encryptedBit
		var err error
		r.Body, err = j.opts.Cipher.Open(nil, r.Body, associatedData(session, r.Kind))
		if err != nil { // its sum is right
			return fault.Advise(fault.New("journal", fault.Refused,
				"%s is encrypted with another key than that in identity/", j.dir),
				"put back the identity/ or the journal/ that belongs here")
		}
	}
	return nil
}

// associatedData returns the associated data of a record.
func associatedData(session uint64, kind byte) []byte {
	return append(binary.LittleEndian.AppendUint64([]byte("journal "), session), kind)
}

func encodeHeader(session, boot uint64) []byte {
	head := binary.LittleEndian.AppendUint64(append([]byte("dfsj"), version), session)
	head = binary.LittleEndian.AppendUint64(head, boot)
	return binary.LittleEndian.AppendUint32(head, crc32.Checksum(head, castagnoli))
}

func bootSum(name disk.MountID) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return h.Sum64()
}

// Damaged returns the names of the files of earlier sessions whose later records cannot be read.
func (j *Journal) Damaged() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.damagedFiles)
}

// Forget deletes the journals of earlier sessions. Damaged files move into a directory of disk.QuarantineForGood
// instead, and those with Leftover.Gaps stay for a rescue.
func (j *Journal) Forget() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, err := disk.QuarantineForGood(j.dir, j.damagedFiles...)
	errs := []error{err}
	for _, p := range j.oldPaths {
		if _, keep := j.unsealedByPath[p]; keep {
			continue
		}
		if err := disk.Remove(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	j.oldPaths = nil
	j.validPaths = nil
	j.damagedFiles = nil
	return errors.Join(append(errs, j.moveUnsealed())...)
}

// Append writes a record whose body consists of the parts. It returns fault.NoSpace if the journal or the disk is full,
// or the error of the write. After an error the record does not exist.
func (j *Journal) Append(kind byte, parts ...[]byte) (Ticket, error) {
	j.mu.Lock()
	defer j.mu.Unlock()

	n := 0
	for _, p := range parts {
		n += len(p)
	}
	if j.disabled {
		return Ticket{}, fault.New("journal", fault.ReadOnly, "its disk has failed")
	}

	f, err := j.currentFile()
	if err != nil {
		return Ticket{}, err
	}
	if n > bodyMax || (n > smallRecordMax && j.size+int64(n) > j.opts.Max) {
		return Ticket{}, fault.New("journal", fault.NoSpace, "%d bytes wait for the log", j.size)
	}

	b := j.encodeRecord(kind, parts)
	if err := cmp.Or(f.handle.WriteAll(f.size, b), j.syncIfSealed(f.handle)); err != nil {
		_ = f.handle.Truncate(f.size) // if this fails, the next record overwrites it
		return Ticket{}, fault.WrapKind("journal", kindOf(err), err)
	}

	f.size += int64(len(b))
	j.size += int64(len(b))
	f.liveRecords++
	f.hasPlaintext = f.hasPlaintext || b[8]&encryptedBit == 0
	return Ticket{f}, nil
}

// encodeRecord returns a record. It is valid until the next call. The caller holds mu.
func (j *Journal) encodeRecord(kind byte, parts [][]byte) []byte {
	b := append(j.buf[:0], 0, 0, 0, 0, 0, 0, 0, 0, kind)
	if j.opts.Cipher.Enabled() {
		plain := j.plainBuf[:0]
		for _, p := range parts {
			plain = append(plain, p...)
		}
		b[8] |= encryptedBit
		b = j.opts.Cipher.Seal(b, plain, associatedData(j.session, kind))
		if cap(plain) <= bufferMax {
			j.plainBuf = plain
		}
	} else {
		for _, p := range parts {
			b = append(b, p...)
		}
	}

	if cap(b) <= bufferMax {
		j.buf = b
	}

	binary.LittleEndian.PutUint32(b, uint32(len(b)-recordHeaderLen))
	binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

func kindOf(err error) fault.Kind {
	if oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT) {
		return fault.NoSpace
	}
	return fault.KindOf(err)
}

// currentFile returns the file to write to. The caller holds mu.
func (j *Journal) currentFile() (*journalFile, error) {
	if k := len(j.files); k > 0 {
		f := j.files[k-1]

		// A single file is never deleted, so it is truncated to get its space back.
		if k == 1 && f.liveRecords == 0 && !j.sealed && f.size > min(trimSize, j.opts.Max/2) {
			if err := j.clearFile(f); err != nil {
				return nil, err
			}
		}
		if f.size < rotateSize || j.sealed {
			return f, nil
		}
	}

	path := j.path(j.nextFileNum)
	f, err := disk.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR)
	if err != nil {
		return nil, fault.WrapKind("journal", kindOf(err), err)
	}

	boot := bootSum(j.boot)
	if j.sealed {
		boot = sealedBoot
	}
	if err := cmp.Or(f.WriteAll(0, encodeHeader(j.session, boot)), j.syncIfSealed(disk.Dir(j.dir))); err != nil {
		f.Close()
		disk.Remove(path)
		return nil, fault.WrapKind("journal", kindOf(err), err)
	}

	j.nextFileNum++
	j.size += fileHeaderLen
	created := &journalFile{handle: f, path: path, size: fileHeaderLen}
	j.files = append(j.files, created)
	j.deleteDoneFiles()
	return created, nil
}

// clearFile removes all records of the only file. None of them may be live. The caller holds mu.
func (j *Journal) clearFile(f *journalFile) error {
	if err := f.handle.Truncate(fileHeaderLen); err != nil {
		return fault.WrapKind("journal", kindOf(err), err)
	}
	j.size -= f.size - fileHeaderLen
	f.size = fileHeaderLen
	f.hasPlaintext = false
	return nil
}

// Purge removes the records that are not encrypted. It can do so only while the journal has no live records. It reports
// whether this session's files still have such records, or older files wait for a rescue; then the caller must repeat
// it.
func (j *Journal) Purge() (left bool, err error) {
	if waiting, err := j.Unsealed(); err != nil || len(waiting) > 0 {
		return true, err
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.files) == 1 && j.files[0].hasPlaintext && j.files[0].liveRecords == 0 && !j.sealed {
		err = j.clearFile(j.files[0])
	}
	return slices.ContainsFunc(j.files, func(f *journalFile) bool { return f.hasPlaintext }), err
}

// Done marks records as no longer needed. It ignores zero Tickets.
func (j *Journal) Done(ts ...Ticket) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, t := range ts {
		if t.file != nil {
			t.file.liveRecords--
		}
	}
	j.deleteDoneFiles()
}

// deleteDoneFiles deletes files without live records. It deletes only the oldest files, because a newer file may have a
// record that revokes a record in an older one. The caller holds mu.
func (j *Journal) deleteDoneFiles() {
	for len(j.files) > 1 && j.files[0].liveRecords == 0 && !j.sealed {
		f := j.files[0]
		j.files = j.files[1:]
		j.size -= f.size
		f.handle.Close()
		disk.Remove(f.path) // a file that cannot be deleted is found at the next start, and is harmless
	}
}

// Disable gives the journal up: it deletes all records, and Append fails.
func (j *Journal) Disable() {
	if j.opts.Disabling != nil {
		j.opts.Disabling()
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.disabled = true
	for _, f := range j.files {
		_ = f.handle.Truncate(0)
		_ = j.syncIfSealed(f.handle)
		f.handle.Close()
		disk.Remove(f.path)
	}
	j.files = nil
	j.size = 0
}

// Live returns the number of live records.
func (j *Journal) Live() (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.files {
		n += f.liveRecords
	}
	return n
}

// Size returns the bytes of all files.
func (j *Journal) Size() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.size
}

// Close closes the files and deletes the oldest ones if they have no live records. The remaining files, including those
// of earlier sessions, survive a power cut from then on.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var errs []error
	for _, f := range j.files {
		errs = append(errs, f.handle.Close())
	}
	for ; len(j.files) > 0 && j.files[0].liveRecords == 0; j.files = j.files[1:] {
		errs = append(errs, disk.Remove(j.files[0].path), j.syncIfSealed(disk.Dir(j.dir)))
	}
	errs = append(errs, j.seal())
	j.files = nil
	j.validPaths = nil
	return errors.Join(errs...)
}

// sealFiles syncs files and marks them as closed. It begins with the newest, which may revoke records of the others.
func sealFiles(dir string, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	if err := disk.Dir(dir).Sync(); err != nil {
		return err
	}

	for _, path := range slices.Backward(paths) {
		f, err := disk.OpenFile(path, os.O_RDWR)
		if err != nil {
			return err
		}
		if err := errors.Join(sealFile(f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func sealFile(f disk.File) error {
	head := make([]byte, fileHeaderLen)
	if _, err := f.ReadAt(head, 0); err != nil {
		return err
	}

	session, boot, _, ok := parseFile(head)
	if !ok || boot == sealedBoot {
		return nil
	}

	// The records must be on the disk before the header declares them valid.
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.WriteAll(0, encodeHeader(session, sealedBoot)); err != nil {
		return err
	}
	return f.Sync()
}
