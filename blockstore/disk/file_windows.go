package disk

import (
	"errors"
	"io"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/windows"
)

// file reads through a second handle. On the handle of an os.File, both Go and Windows run one call at a time, so reads
// would wait for each other, and for writes and syncs.
type file struct {
	*os.File
	reader *overlappedReader
}

// overlappedReader is a handle for overlapped reads.
type overlappedReader struct {
	mu     sync.RWMutex   // reads share it, and Close waits for them
	handle windows.Handle // InvalidHandle once closed
}

// newFile closes f if it fails. The name still leads to f, because Windows does not rename or remove an open os.File.
func newFile(f *os.File) (file, error) {
	h, err := openHandle(f.Name(), windows.GENERIC_READ, windows.FILE_FLAG_OVERLAPPED)
	if err != nil {
		return file{}, errors.Join(err, f.Close())
	}
	return file{f, &overlappedReader{handle: h}}, nil
}

func (f file) readAt(b []byte, off int64) (n int, err error) {
	const readMax = 1 << 30 // the length of one read has 32 bits
	for err == nil && n < len(b) {
		var got int
		got, err = f.reader.read(b[n:min(n+readMax, len(b))], off+int64(n))
		n += got
		if (err == nil && got == 0) || errors.Is(err, windows.ERROR_HANDLE_EOF) {
			return n, io.EOF
		}
	}
	if err != nil {
		return n, &os.PathError{Op: "read", Path: f.Name(), Err: err}
	}
	return n, nil
}

func (r *overlappedReader) read(b []byte, off int64) (int, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	switch {
	case r.handle == windows.InvalidHandle:
		return 0, os.ErrClosed
	case off < 0: // Windows gives some of these a meaning
		return 0, windows.ERROR_NEGATIVE_SEEK
	}

	done, err := windows.CreateEvent(nil, 1, 0, nil)
	if err != nil {
		return 0, err
	}
	defer windows.CloseHandle(done)

	overlapped := &windows.Overlapped{Offset: uint32(off), OffsetHigh: uint32(off >> 32), HEvent: done}
	var pins runtime.Pinner // the system writes to both after ReadFile has returned
	defer pins.Unpin()
	pins.Pin(overlapped)
	pins.Pin(&b[0])

	var n uint32
	if err = windows.ReadFile(r.handle, b, &n, overlapped); err == nil || errors.Is(err, windows.ERROR_IO_PENDING) {
		err = windows.GetOverlappedResult(r.handle, overlapped, &n, true)
	}
	return int(n), err
}

func (f file) Close() error {
	r := f.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle != windows.InvalidHandle {
		windows.CloseHandle(r.handle) // it has nothing to write
		r.handle = windows.InvalidHandle
	}
	return f.File.Close()
}
