// Package thumbnail makes small, square, upright pictures of photos.
//
// A photo is untrusted input. So each one is decoded by a new process of this program, which gives up root's rights and
// limits its memory before it reads the first byte. Thumbnails are kept only in memory.
package thumbnail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"sync"
	"time"
)

const (
	mostDecoders = 2
	mostKept     = 64 << 20 // bytes of thumbnails
	keptCost     = 200      // bytes of an entry without its thumbnail
	decodeWithin = 2 * time.Minute
)

// ErrNone says that a file is no picture of a known format, is damaged, or exceeds a limit.
var ErrNone = errors.New("the file has no thumbnail")

// Maker makes thumbnails and keeps the newest ones. Its methods may be called concurrently.
type Maker struct {
	decoders chan struct{} // one token for each process

	mu    sync.Mutex
	kept  map[string][]byte // by versionOf; empty for ErrNone
	order []string          // the keys, oldest first
	bytes int
}

// NewMaker returns a Maker.
func NewMaker() *Maker {
	return &Maker{decoders: make(chan struct{}, mostDecoders), kept: map[string][]byte{}}
}

// Of returns the thumbnail of a file as JPEG. The file is open for reading, and info describes it.
func (m *Maker) Of(ctx context.Context, f *os.File, info fs.FileInfo) (small []byte, err error) {
	key := versionOf(f, info)
	m.mu.Lock()
	small, known := m.kept[key]
	m.mu.Unlock()
	if !known && info.Size() <= mostRead {
		if small, err = m.decode(ctx, io.NewSectionReader(f, 0, info.Size())); err != nil {
			return nil, err
		}
		m.keep(key, small)
	}
	if len(small) == 0 {
		return nil, ErrNone
	}
	return small, nil
}

// decode runs a decoder. It returns neither bytes nor an error for a file that can have no thumbnail.
func (m *Maker) decode(ctx context.Context, photo io.Reader) ([]byte, error) {
	select {
	case m.decoders <- struct{}{}:
		defer func() { <-m.decoders }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, decodeWithin)
	defer cancel()
	c, err := decoder(ctx)
	if err != nil {
		return nil, err
	}
	c.Stdin = photo
	var small []byte
	var other sync.WaitGroup // the caller's thread may act for an account, and a child of it could not give up root
	other.Go(func() { small, err = c.Output() })
	other.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if exit.ExitCode() == crashed {
			return nil, nil
		}
		err = fmt.Errorf("the decoder of pictures has failed: %w %s", err, exit.Stderr)
	}
	return small, err
}

func decoder(ctx context.Context) (*exec.Cmd, error) {
	program, err := self()
	c := exec.CommandContext(ctx, program)
	c.Args = []string{decoderName}
	// With cgo, glibc would reserve addresses for each thread. The race detector has its own exit code for no memory.
	c.Env = []string{"GOMAXPROCS=1", "MALLOC_ARENA_MAX=1", fmt.Sprint("GORACE=atexit_sleep_ms=0 exitcode=", crashed)}
	return c, err
}

func (m *Maker) keep(key string, small []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.kept[key]; known {
		return
	}
	m.kept[key], m.order = append([]byte(nil), small...), append(m.order, key)
	for m.bytes += len(small) + keptCost; m.bytes > mostKept; m.order = m.order[1:] {
		m.bytes -= len(m.kept[m.order[0]]) + keptCost
		delete(m.kept, m.order[0])
	}
}
