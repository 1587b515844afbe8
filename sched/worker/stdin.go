package worker

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	feedBufferMax   = 1 << 20          // a part waits while the program has not read so many bytes
	feedIdleTimeout = 30 * time.Second // the task is ended if no part, not even an empty one, arrives for this long
)

// StdinChunk is the next part of the standard input of a task.
type StdinChunk struct {
	From    int64  `json:"from"` // offset of Data in the input, so that repeated bytes are dropped
	Data    []byte `json:"data,omitempty"`
	End     bool   `json:"end,omitempty"`     // this is the last part
	Columns uint16 `json:"columns,omitempty"` // size of the terminal, if there is one
	Rows    uint16 `json:"rows,omitempty"`
}

// Food is the name under which control.FeedAsk embeds a StdinChunk. That name is part of a released API.
type Food = StdinChunk

// Feed is the standard input of an attempt. The submitter (dfsctl run -i) sends it in parts while the attempt runs.
// Safe for concurrent use.
type Feed struct {
	idleTimer *time.Timer // ends the attempt

	mu           sync.Mutex
	unread       []byte // bytes that the program has not read yet
	nextOffset   int64  // position after the last byte
	gotEOF       bool   // the last part has arrived
	closed       bool   // the attempt has ended
	timedOut     bool   // no part came in time
	changed      clock.ChangeBroadcaster
	terminalSize [2]uint16
	onResize     func(columns, rows uint16)
}

var _ io.Reader = (*Feed)(nil)

// newFeed makes a Feed that calls onTimeout if no part comes in time.
func newFeed(onTimeout func()) *Feed {
	f := &Feed{}
	f.idleTimer = time.AfterFunc(feedIdleTimeout, func() {
		f.mu.Lock()
		f.timedOut = true
		f.mu.Unlock()
		onTimeout()
	})
	return f
}

// Lost returns the reason if the attempt was ended because no part came in time, otherwise "".
func (f *Feed) Lost() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timedOut {
		return fmt.Sprintf("whoever gave it its standard input has not been heard for %v", feedIdleTimeout)
	}
	return ""
}

// Read implements io.Reader. It waits for more bytes. It returns io.EOF after the last part, or when the attempt has
// ended.
func (f *Feed) Read(b []byte) (int, error) {
	for {
		f.mu.Lock()
		n := copy(b, f.unread)
		finished := f.gotEOF || f.closed
		changed := f.changed.C()
		if n > 0 {
			f.unread = f.unread[n:]
			f.changed.Send()
		}
		f.mu.Unlock()

		switch {
		case n > 0 || len(b) == 0:
			return n, nil
		case finished:
			return 0, io.EOF
		}
		<-changed
	}
}

// appendChunk waits for room in the buffer, appends chunk, and returns the position of the next part. If ctx ends
// first, it appends nothing.
func (f *Feed) appendChunk(ctx context.Context, chunk StdinChunk) (next int64, err error) {
	for {
		f.mu.Lock()
		if !f.closed {
			f.idleTimer.Reset(feedIdleTimeout)
		}
		hasRoom := len(f.unread) < feedBufferMax || f.closed
		changed := f.changed.C()
		if hasRoom {
			next, err = f.appendChunkLocked(chunk)
		} else {
			next = f.nextOffset
		}
		f.mu.Unlock()

		if hasRoom {
			return next, err
		}
		if !clock.Await(ctx, changed) {
			return next, nil
		}
	}
}

func (f *Feed) appendChunkLocked(chunk StdinChunk) (int64, error) {
	if chunk.From > f.nextOffset {
		return f.nextOffset, fault.New("task input", fault.Invalid, "it goes on at %d, not at %d", f.nextOffset,
			chunk.From)
	}

	// A part that is sent again after a lost answer repeats bytes that are already here.
	if repeatedBytes := f.nextOffset - chunk.From; repeatedBytes < int64(len(chunk.Data)) {
		f.unread = append(f.unread, chunk.Data[repeatedBytes:]...)
		f.nextOffset = chunk.From + int64(len(chunk.Data))
	}

	f.gotEOF = f.gotEOF || chunk.End
	if size := [2]uint16{chunk.Columns, chunk.Rows}; chunk.Columns > 0 && size != f.terminalSize {
		f.terminalSize = size
		if f.onResize != nil {
			f.onResize(chunk.Columns, chunk.Rows) // this system call does not block
		}
	}

	f.changed.Send()
	return f.nextOffset, nil
}

// Resized sets fn, which is called whenever the size of the terminal changes.
func (f *Feed) Resized(fn func(columns, rows uint16)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.onResize = fn
	if f.terminalSize[0] > 0 {
		fn(f.terminalSize[0], f.terminalSize[1])
	}
}

// close ends the reading side. Later parts are dropped.
func (f *Feed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.idleTimer.Stop()
	f.closed = true
	f.unread = nil
	f.changed.Send()
}

// Feed passes a part of standard input to a task, and returns the position of the next part. The error is
// fault.NotExist if the task does not run here or takes no input.
func (w *Worker) Feed(ctx context.Context, task uint64, chunk StdinChunk) (next int64, err error) {
	w.mu.Lock()
	f := w.feeds[task]
	w.mu.Unlock()
	if f == nil {
		return 0, fault.New("task input", fault.NotExist, "task %d takes none here", task)
	}
	return f.appendChunk(ctx, chunk)
}

// openFeed opens the standard input of a task, and returns a function that closes it. onTimeout is called if the
// submitter stops sending.
func (w *Worker) openFeed(task uint64, onTimeout func()) (*Feed, func()) {
	f := newFeed(onTimeout)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.feeds[task] = f
	return f, func() {
		w.mu.Lock()
		delete(w.feeds, task)
		w.mu.Unlock()
		f.close()
	}
}
