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

func (ps pythonPool) take() *harness.Python {
	select {
	case y := <-ps.idle:
		return y
	default:
		y := harness.NewPython(ps.t)
		y.Must(ps.t, pythonHelpers+"from binascii import b2a_base64")
		return y
	}
}

// put closes the files of an interpreter, and keeps it unless it has ended.
func (ps pythonPool) put(y *harness.Python) {
	if _, err := y.Run("end_case()"); err == nil {
		ps.idle <- y
	}
}

// outcome is the result of a case. Its errors are names such as ENOSPC.
type outcome struct {
	writeErr string // of the write or the handover
	lookErr  string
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
func prepareCase(t *testing.T, ps pythonPool, r row, at mountPoints) *caseRun {
	p := &caseRun{row: r, t: t, pythons: ps, writer: ps.take(), reader: ps.take()}
	p.dir = strconv.FormatInt(folderCount.Add(1), 10)
	if r.handover == exit { // the child takes the next steps, and the parent's late answer reports its end
		p.mustRun(p.writer, `os.fork() and os.wait()`)
	}

	p.mustRun(p.writer, `os.mkdir(%q); os.chdir(%[1]q); create("file", OLD); create("lock", b""); %s`,
		filepath.Join(at.writer, p.dir), r.writing.prepare)
	if r.folder == oldFolder {
		p.mustRun(p.reader, `[entry.stat() for entry in os.scandir(%q)]`, filepath.Join(at.visitor, p.dir))
	}

	p.mustRun(p.writer, `f = open_file("file", os.O_RDWR %s)`, r.writing.flags)
	if r.handover.locks != "" {
		p.mustRun(p.writer, `lock = open_file(%q, os.O_RDWR); %s`, r.handover.locks, r.handover.acquire)
	}

	p.mustRun(p.reader, `folder = %q; name = folder + "/file"; %s`, filepath.Join(at.reader, p.dir), r.look.prepare)
	if r.folderIsUnvisited() {
		return p
	}

	p.mustRun(p.reader, `%s; %s; assert by_read(f) == OLD`, p.openLockCode(), p.openFileCode())
	if r.look == mapping {
		p.mustRun(p.reader, `assert by_map(f) == OLD`)
	}

	p.mustRun(p.reader, `os.fstat(f)`)
	if r.descriptor == newDescriptor {
		p.mustRun(p.reader, `unmap(); close(f)`)
	}
	return p
}

func (p *caseRun) mustRun(y *harness.Python, format string, args ...any) {
	code := fmt.Sprintf(format, args...)
	if _, err := y.Run(code); err != nil {
		p.t.Errorf("%v: %s: %v", p.row, code, err)
	}
}

func (p *caseRun) openFileCode() string {
	return fmt.Sprintf(`f = open_file(name, os.O_RDONLY %s)`, p.look.flags)
}

func (p *caseRun) openLockCode() string {
	if p.handover.locks == "" {
		return "pass"
	}
	return fmt.Sprintf(`lock = open_file(folder + "/%s", os.O_RDONLY)`, p.handover.locks)
}

// runWriterStep runs a step of the writer, and records its first error.
func (p *caseRun) runWriterStep(code string) {
	if _, err := p.writer.Run(code + "\npass"); err != nil && p.writeErr == "" {
		p.writeErr = err.Error()
	}
}

func (p *caseRun) write() { p.runWriterStep(p.writing.code) }

func (p *caseRun) handOver() {
	p.runWriterStep(p.handover.code)
	if p.writeErr != "" && p.handover.locks != "" { // a failed writer may still have its lock
		p.writer.Kill()
	}
}

// receiveAndLook runs the reader's steps without a pause between them, in which a race could end.
func (p *caseRun) receiveAndLook() {
	var steps []string
	if p.folderIsUnvisited() {
		steps = append(steps, p.openLockCode())
	}
	if p.handover == rename {
		steps = append(steps, `name = folder + "/renamed"`)
	}
	steps = append(steps, p.handover.receive)
	if p.descriptor == newDescriptor && p.look != execute {
		steps = append(steps, p.openFileCode())
	}
	steps = append(steps, "b2a_base64("+p.look.code+")")

	text, err := p.reader.Run(strings.Join(steps, "\n"))
	seen, decodeErr := base64.StdEncoding.DecodeString(text)
	if err := errors.Join(err, decodeErr); err != nil {
		p.lookErr = err.Error()
	}
	p.seen = string(seen)
}

func (p *caseRun) end() {
	p.pythons.put(p.writer)
	p.pythons.put(p.reader)
}
