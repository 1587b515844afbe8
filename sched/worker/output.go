package worker

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"dfs/blockstore/crypt"
	"dfs/net/bufpool"
	"dfs/net/clock"
	"dfs/net/fault"
)

// The streams of an attempt.
const (
	Stdout = 1
	Stderr = 2
)

// OutputNotStored begins the error of an attempt whose stored output has gaps. The attempt may still succeed.
const OutputNotStored = "some of its output was not stored"

// Piece is the output of one write to a stream.
type Piece struct {
	Stream byte   `json:"stream"`
	Data   []byte `json:"data"`
}

const (
	headerBytes    = 5         // size of the header of a piece: stream and length
	encryptedFlag  = 1 << 7    // set in the stream byte of an encrypted piece
	pieceMax       = 64 << 10  // bytes of a piece
	readMax        = 256 << 10 // bytes of one Read
	storedPieceMax = pieceMax + crypt.LocalOverhead
	outputFilesMax = 1_000
	outputBytesMax = 256 << 20
	pruneInterval  = 50 // attempts between two rounds of removing old files
)

// outputStore stores the output of attempts, in one file for each attempt that has written something. A file is a
// sequence of pieces, each with a header. The oldest files are removed when outputFilesMax or outputBytesMax is
// exceeded, but those of failed tasks last.
type outputStore struct {
	dir          string
	cipher       func(context.Context) (*crypt.LocalCipher, error)
	emptyOutputs attemptList // so that Read can tell them from attempts whose output was removed
	failures     attemptList // the last attempts of failed tasks

	mu           sync.Mutex
	liveOutputs  map[string]*Output
	filesCreated int
}

func (o *outputStore) open() error {
	o.liveOutputs = map[string]*Output{}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return fault.WrapKind("task output", fault.Other, err)
	}
	if err := o.failures.open(o.dir + ".failed"); err != nil {
		return err
	}
	return o.emptyOutputs.open(o.dir + ".silent")
}

func (o *outputStore) close() {
	o.failures.close()
	o.emptyOutputs.close()
}

func outputName(task, attempt uint64) string { return fmt.Sprintf("%d.%d", task, attempt) }

// create returns the output of a new attempt.
func (o *outputStore) create(task, attempt uint64) *Output {
	name := outputName(task, attempt)
	out := &Output{name: name}
	out.createFile = func() (*os.File, *crypt.LocalCipher, error) { return o.createFile(name) }
	out.onClose = func(empty bool) {
		if empty {
			o.emptyOutputs.add(name)
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.liveOutputs, name)
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.liveOutputs[name] = out
	return out
}

func (o *outputStore) createFile(name string) (*os.File, *crypt.LocalCipher, error) {
	cipher, err := o.cipher(context.Background()) // cipher has its own time limit
	if err != nil {
		return nil, nil, err
	}

	o.mu.Lock()
	o.filesCreated++
	if o.filesCreated%pruneInterval == 0 {
		o.pruneLocked()
	}
	o.mu.Unlock()

	f, err := os.OpenFile(filepath.Join(o.dir, name), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, nil, fault.WrapKind("task output", fault.NoSpace, err)
	}
	return f, cipher, nil
}

// pruneLocked removes the oldest files above the limits. The newest files of failed tasks stay regardless of their age,
// as far as they fit into half of the room.
func (o *outputStore) pruneLocked() {
	entries, _ := os.ReadDir(o.dir) // an unreadable directory is pruned later
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && o.liveOutputs[e.Name()] == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })

	var others []fs.FileInfo
	count := 0
	totalBytes := int64(0)
	for _, f := range files {
		if o.failures.has(f.Name()) && count < outputFilesMax/2 && totalBytes+f.Size() <= outputBytesMax/2 {
			count++
			totalBytes += f.Size()
		} else {
			others = append(others, f)
		}
	}

	for _, f := range others {
		count++
		totalBytes += f.Size()
		if count > outputFilesMax || totalBytes > outputBytesMax {
			os.Remove(filepath.Join(o.dir, f.Name()))
		}
	}
}

// Output is the output of an attempt. Safe for concurrent use.
type Output struct {
	name       string
	createFile func() (*os.File, *crypt.LocalCipher, error)
	onClose    func(empty bool)

	mu       sync.Mutex
	file     *os.File // nil before the first write
	cipher   *crypt.LocalCipher
	size     int64
	closed   bool
	writeErr error                   // of the first write that failed
	changed  clock.ChangeBroadcaster // signalled when output is added, and on Close
}

// Writer returns the writer of a stream.
func (o *Output) Writer(stream byte) io.Writer { return &taskOutputWriter{o, stream} }

type taskOutputWriter struct {
	output *Output
	stream byte
}

func (w *taskOutputWriter) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, pieceMax) {
		if err := w.output.write(w.stream, piece); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (o *Output) write(stream byte, b []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return fs.ErrClosed
	}
	if err := o.appendLocked(stream, b); err != nil {
		o.writeErr = cmp.Or(o.writeErr, err)
		return err
	}
	o.notifyLocked()
	return nil
}

func (o *Output) appendLocked(stream byte, b []byte) (err error) {
	if o.file == nil {
		o.file, o.cipher, err = o.createFile()
		if err != nil {
			return err
		}
	}

	framed := bufpool.Get(headerBytes + len(b) + crypt.LocalOverhead)[:headerBytes]
	defer bufpool.Put(framed)
	if o.cipher.Enabled() {
		framed = o.cipher.Seal(framed, b, pieceAssocData(o.name, o.size, stream))
		stream |= encryptedFlag
	} else {
		framed = append(framed, b...)
	}
	framed[0] = stream
	binary.BigEndian.PutUint32(framed[1:], uint32(len(framed)-headerBytes))

	if _, err = o.file.WriteAt(framed, o.size); err != nil { // after a partial write, the next piece overwrites it
		return fault.WrapKind("task output", fault.NoSpace, err)
	}
	o.size += int64(len(framed))
	return nil
}

// pieceAssocData returns the associated data of an encrypted piece.
func pieceAssocData(name string, offset int64, stream byte) []byte {
	return fmt.Appendf(nil, "output %s %d %d", name, offset, stream)
}

// Lost returns the error of the first write that failed, or nil if the output is complete.
func (o *Output) Lost() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.writeErr
}

func (o *Output) notifyLocked() {
	o.changed.Send()
}

// Close ends the output. It stays readable.
func (o *Output) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return nil
	}

	o.closed = true
	o.onClose(o.file == nil && o.writeErr == nil)
	o.notifyLocked()
	if o.file == nil {
		return nil
	}
	return o.file.Close()
}

// Read returns the output of an attempt, beginning at position from. next is the position for the next call, and ended
// reports whether all output has been returned. If there is no new output, Read waits. If ctx ends during that wait,
// Read returns no pieces and no error. The error is fault.NotExist if the attempt did not run here, or if its output
// was removed.
func (w *Worker) Read(
	ctx context.Context, task, attempt uint64, from int64,
) (pieces []Piece, next int64, ended bool, err error) {
	return w.ReadPart(ctx, task, attempt, from, readMax)
}

// ReadPart is like Read, but advances by at most limit, which must exceed the size of a piece.
func (w *Worker) ReadPart(
	ctx context.Context, task, attempt uint64, from, limit int64,
) (pieces []Piece, next int64, ended bool, err error) {
	name := outputName(task, attempt)
	for {
		w.outputs.mu.Lock()
		liveOutput := w.outputs.liveOutputs[name]
		w.outputs.mu.Unlock()

		// The channel is taken before the file is read, so that a write between the two is not missed.
		var changed <-chan struct{}
		if liveOutput != nil {
			liveOutput.mu.Lock()
			changed = liveOutput.changed.C()
			liveOutput.mu.Unlock()
		}

		pieces, next, err = w.outputs.readPieces(name, from, limit)
		if errors.Is(err, fs.ErrNotExist) && (liveOutput != nil || w.outputs.emptyOutputs.has(name)) {
			err = nil // nothing was written yet
		} else if errors.Is(err, fs.ErrNotExist) {
			err = fault.New("task output", fault.NotExist, "this peer no longer has what attempt %d of task %d wrote",
				attempt, task)
		}

		if err != nil || len(pieces) > 0 || liveOutput == nil {
			return pieces, next, liveOutput == nil && len(pieces) == 0, err
		}
		if !clock.Await(ctx, changed) {
			return nil, from, false, nil
		}
	}
}

// ReadEnd returns the position at which ReadPart with these arguments would end. It returns 0 if it cannot tell, or if
// that part would be more than a piece short of its limit.
func (w *Worker) ReadEnd(task, attempt uint64, from, limit int64) int64 {
	buffer := bufpool.Get(int(limit))
	defer bufpool.Put(buffer)

	_, next, err := w.outputs.readStored(outputName(task, attempt), from, limit, buffer)
	if err != nil || next-from < limit-headerBytes-storedPieceMax {
		return 0
	}
	return next
}

// readPieces reads whole pieces, and decrypts them.
func (o *outputStore) readPieces(name string, from, limit int64) (pieces []Piece, next int64, err error) {
	pieces, next, err = o.readStored(name, from, limit, nil)
	position := from
	for i, stored := range pieces {
		if stored.Stream&encryptedFlag != 0 {
			stream := stored.Stream &^ encryptedFlag
			data, err := o.decrypt(stored.Data, pieceAssocData(name, position, stream))
			if err != nil {
				return nil, from, err
			}
			pieces[i] = Piece{stream, data}
		}
		position += int64(headerBytes + len(stored.Data))
	}
	return pieces, next, err
}

// readStored reads pieces as they are stored, into buffer if that has room. It leaves out a last piece that is not
// complete.
func (o *outputStore) readStored(
	name string, from, limit int64, buffer []byte,
) (pieces []Piece, next int64, err error) {
	path := filepath.Join(o.dir, name)
	f, err := os.Open(path)
	if err != nil {
		return nil, from, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, from, fault.WrapKind("task output", fault.Other, err)
	}

	length := int(max(1, min(limit, info.Size()-from))) // an empty read would accept any position
	b := slices.Grow(buffer[:0], length)[:length]
	n, err := o.readAt(f, name, b, from)
	if err != nil {
		return nil, from, err
	}

	next = from
	for b = b[:n]; len(b) >= headerBytes; {
		size := int(binary.BigEndian.Uint32(b[1:]))
		if size > storedPieceMax {
			return nil, from, fault.New("task output", fault.Corrupt, "%s at %d", path, next)
		}
		if len(b) < headerBytes+size {
			break
		}

		pieces = append(pieces, Piece{b[0], b[headerBytes : headerBytes+size]})
		next += int64(headerBytes + size)
		b = b[headerBytes+size:]
	}
	return pieces, next, nil
}

// decrypt overwrites b.
func (o *outputStore) decrypt(b, assocData []byte) ([]byte, error) {
	cipher, err := o.cipher(context.Background())
	if err != nil {
		return nil, err
	}
	b, err = cipher.OpenInPlace(b, assocData)
	return b, fault.Wrap("task output", err)
}
