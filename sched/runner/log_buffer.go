package runner

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// logBufferMax is the output that may wait for the drive. Beyond it, the program's writes wait.
const logBufferMax = 1 << 20

// logBuffer has the output that the log's writer has yet to read. Safe for concurrent use.
type logBuffer struct {
	mu        sync.Mutex
	changed   sync.Cond
	unread    bytes.Buffer
	midLine   bool   // the last byte was no newline
	heldLines string // of dfs; they wait for the end of the program's line
	isClosed  bool   // further output is dropped
}

var _ io.Reader = (*logBuffer)(nil)

func newLogBuffer() *logBuffer {
	b := &logBuffer{}
	b.changed.L = &b.mu
	return b
}

// write adds output of the program. It waits while the buffer is full.
func (b *logBuffer) write(output []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.unread.Len() >= logBufferMax && !b.isClosed {
		b.changed.Wait()
	}
	if b.isClosed || len(output) == 0 {
		return
	}

	b.midLine = output[len(output)-1] != '\n'
	if lineEnd := bytes.IndexByte(output, '\n') + 1; lineEnd > 0 && b.heldLines != "" {
		b.unread.Write(output[:lineEnd])
		b.releaseLinesLocked()
		output = output[lineEnd:]
	}
	b.unread.Write(output)
	b.changed.Broadcast()
}

// addLine adds text between two lines of the program, unless it is empty. It does not wait.
func (b *logBuffer) addLine(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isClosed || text == "" {
		return
	}

	b.heldLines += strings.TrimSuffix(text, "\n") + "\n"
	if !b.midLine {
		b.releaseLinesLocked()
	}
}

func (b *logBuffer) releaseLinesLocked() {
	b.unread.WriteString(b.heldLines)
	b.heldLines = ""
	b.changed.Broadcast()
}

// close ends the output. The bytes in the buffer stay readable.
func (b *logBuffer) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.heldLines != "" {
		b.unread.WriteByte('\n')
	}
	b.isClosed = true
	b.releaseLinesLocked()
}

// Read waits for output. If not all fits into p, Read stops at the end of a line, so that other tasks with the same
// log do not cut into it.
func (b *logBuffer) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.unread.Len() == 0 && !b.isClosed {
		b.changed.Wait()
	}

	if b.unread.Len() > len(p) {
		if lineEnd := bytes.LastIndexByte(b.unread.Bytes()[:len(p)], '\n') + 1; lineEnd > 0 {
			p = p[:lineEnd]
		}
	}
	b.changed.Broadcast()
	return b.unread.Read(p)
}
