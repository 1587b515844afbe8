package handover

import (
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"dfs/integration/harness"
)

//go:embed testdata/program.py
var pythonHelpers string

// pythonPool keeps idle interpreters, because starting one costs more than a case.
type pythonPool struct {
	t    *testing.T
	idle chan *harness.Python
}

func newPythonPool(t *testing.T) pythonPool {
	return pythonPool{t, make(chan *harness.Python, 2*batchMax)}
}

func (p pythonPool) take() *harness.Python {
	select {
	case python := <-p.idle:
		return python
	default:
		python := harness.NewPython(p.t)
		python.Must(p.t, pythonHelpers+"from binascii import b2a_base64")
		return python
	}
}

// put closes the files of an interpreter, and keeps it unless it has ended.
func (p pythonPool) put(python *harness.Python) {
	if _, err := python.Run("end_case()"); err == nil {
		p.idle <- python
	}
}

// outcome is the result of a case. Its errors are names such as ENOSPC.
type outcome struct {
	writeErr string // of the write or the handover
	readErr  string
	seen     string
}

// mountPoints are the mount points of a case.
type mountPoints struct {
	writer, reader string
	visitor        string // not the writer's mount
}

// caseRun is one run of a row. Its methods are the steps, in their order.
type caseRun struct {
	row
	outcome
	t              *testing.T
	pythons        pythonPool
	writer, reader *harness.Python
	dir            string // the name of its folder
}

var folderCount atomic.Int64

// prepareCase creates the old file, lets the reader's kernel cache it, and gives the writer its lock.
func prepareCase(t *testing.T, pool pythonPool, r row, mounts mountPoints) *caseRun {
	c := &caseRun{row: r, t: t, pythons: pool, writer: pool.take(), reader: pool.take()}
	c.dir = strconv.FormatInt(folderCount.Add(1), 10)
	if r.handover == exit { // the child takes the next steps, and the parent's late answer reports its end
		c.mustRun(c.writer, `os.fork() and os.wait()`)
	}

	c.mustRun(c.writer, `os.mkdir(%q); os.chdir(%[1]q); create("file", OLD); create("lock", b""); %s`,
		filepath.Join(mounts.writer, c.dir), r.writing.prepare)
	if r.folder == oldFolder {
		c.mustRun(c.reader, `[entry.stat() for entry in os.scandir(%q)]`, filepath.Join(mounts.visitor, c.dir))
	}

	c.mustRun(c.writer, `f = open_file("file", os.O_RDWR %s)`, r.writing.flags)
	if r.handover.lockedFile != "" {
		c.mustRun(c.writer, `lock = open_file(%q, os.O_RDWR); %s`, r.handover.lockedFile, r.handover.acquire)
	}

	c.mustRun(c.reader, `folder = %q; name = folder + "/file"; %s`, filepath.Join(mounts.reader, c.dir),
		r.reading.prepare)
	if r.folderIsUnvisited() {
		return c
	}

	c.mustRun(c.reader, `%s; %s; assert by_read(f) == OLD`, c.openLockCode(), c.openFileCode())
	if r.reading == mapping {
		c.mustRun(c.reader, `assert by_map(f) == OLD`)
	}

	c.mustRun(c.reader, `os.fstat(f)`)
	if r.descriptor == newDescriptor {
		c.mustRun(c.reader, `unmap(); close(f)`)
	}
	return c
}

func (c *caseRun) mustRun(python *harness.Python, format string, args ...any) {
	code := fmt.Sprintf(format, args...)
	if _, err := python.Run(code); err != nil {
		c.t.Errorf("%v: %s: %v", c.row, code, err)
	}
}

func (c *caseRun) openFileCode() string {
	return fmt.Sprintf(`f = open_file(name, os.O_RDONLY %s)`, c.reading.flags)
}

func (c *caseRun) openLockCode() string {
	if c.handover.lockedFile == "" {
		return "pass"
	}
	return fmt.Sprintf(`lock = open_file(folder + "/%s", os.O_RDONLY)`, c.handover.lockedFile)
}

// runWriterStep runs a step of the writer, and records its first error.
func (c *caseRun) runWriterStep(code string) {
	if _, err := c.writer.Run(code + "\npass"); err != nil && c.writeErr == "" {
		c.writeErr = err.Error()
	}
}

func (c *caseRun) write() { c.runWriterStep(c.writing.code) }

func (c *caseRun) handOver() {
	c.runWriterStep(c.handover.code)
	if c.writeErr != "" && c.handover.lockedFile != "" { // a failed writer may still have its lock
		c.writer.Kill()
	}
}

// receiveAndRead runs the reader's steps without a pause between them, in which a race could end.
func (c *caseRun) receiveAndRead() {
	var steps []string
	if c.folderIsUnvisited() {
		steps = append(steps, c.openLockCode())
	}
	if c.handover == rename {
		steps = append(steps, `name = folder + "/renamed"`)
	}
	steps = append(steps, c.handover.receive)
	if c.descriptor == newDescriptor && c.reading != execute {
		steps = append(steps, c.openFileCode())
	}
	steps = append(steps, "b2a_base64("+c.reading.code+")")

	text, err := c.reader.Run(strings.Join(steps, "\n"))
	seen, decodeErr := base64.StdEncoding.DecodeString(text)
	if err := errors.Join(err, decodeErr); err != nil {
		c.readErr = err.Error()
	}
	c.seen = string(seen)
}

func (c *caseRun) end() {
	c.pythons.put(c.writer)
	c.pythons.put(c.reader)
}
