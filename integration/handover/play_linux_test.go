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
var vocabulary string

// programs keeps idle interpreters, because starting one costs more than a case.
type programs struct {
	t    *testing.T
	idle chan *harness.Python
}

func newPrograms(t *testing.T) programs { return programs{t, make(chan *harness.Python, 2*batchMax)} }

func (ps programs) take() *harness.Python {
	select {
	case y := <-ps.idle:
		return y
	default:
		y := harness.NewPython(ps.t)
		y.Must(ps.t, vocabulary+"from binascii import b2a_base64")
		return y
	}
}

// put closes the files of an interpreter, and keeps it unless it has ended.
func (ps programs) put(y *harness.Python) {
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

// roots are the mount points of a case.
type roots struct {
	writer, reader string
	visitor        string // not the writer's mount
}

// play is one run of a row. Its methods are the steps, in their order.
type play struct {
	row
	outcome
	t              *testing.T
	programs       programs
	writer, reader *harness.Python
	dir            string // the name of its folder
}

var folders atomic.Int64

// prepare creates the old file, lets the reader's kernel cache it, and gives the writer its lock.
func prepare(t *testing.T, ps programs, r row, at roots) *play {
	p := &play{row: r, t: t, programs: ps, writer: ps.take(), reader: ps.take()}
	p.dir = strconv.FormatInt(folders.Add(1), 10)
	if r.handover == exit { // the child takes the next steps, and the parent's late answer reports its end
		p.must(p.writer, `os.fork() and os.wait()`)
	}

	p.must(p.writer, `os.mkdir(%q); os.chdir(%[1]q); create("file", OLD); create("lock", b""); %s`,
		filepath.Join(at.writer, p.dir), r.writing.prepare)
	if r.folder == oldFolder {
		p.must(p.reader, `[entry.stat() for entry in os.scandir(%q)]`, filepath.Join(at.visitor, p.dir))
	}

	p.must(p.writer, `f = open_file("file", os.O_RDWR %s)`, r.writing.flags)
	if r.handover.locks != "" {
		p.must(p.writer, `lock = open_file(%q, os.O_RDWR); %s`, r.handover.locks, r.handover.acquire)
	}

	p.must(p.reader, `folder = %q; name = folder + "/file"; %s`, filepath.Join(at.reader, p.dir), r.look.prepare)
	if r.unseen() {
		return p
	}
	p.must(p.reader, `%s; %s; assert by_read(f) == OLD`, p.openLock(), p.openFile())
	if r.look == mapping {
		p.must(p.reader, `assert by_map(f) == OLD`)
	}
	p.must(p.reader, `os.fstat(f)`)
	if r.descriptor == newDescriptor {
		p.must(p.reader, `unmap(); close(f)`)
	}
	return p
}

func (p *play) must(y *harness.Python, format string, args ...any) {
	code := fmt.Sprintf(format, args...)
	if _, err := y.Run(code); err != nil {
		p.t.Errorf("%v: %s: %v", p.row, code, err)
	}
}

func (p *play) openFile() string {
	return fmt.Sprintf(`f = open_file(name, os.O_RDONLY %s)`, p.look.flags)
}

func (p *play) openLock() string {
	if p.handover.locks == "" {
		return "pass"
	}
	return fmt.Sprintf(`lock = open_file(folder + "/%s", os.O_RDONLY)`, p.handover.locks)
}

// attempt runs a step of the writer, and records its first error.
func (p *play) attempt(code string) {
	if _, err := p.writer.Run(code + "\npass"); err != nil && p.writeErr == "" {
		p.writeErr = err.Error()
	}
}

func (p *play) write() { p.attempt(p.writing.code) }

func (p *play) handOver() {
	p.attempt(p.handover.code)
	if p.writeErr != "" && p.handover.locks != "" { // a failed writer may still have its lock
		p.writer.Kill()
	}
}

// receiveAndLook runs the reader's steps without a pause between them, in which a race could end.
func (p *play) receiveAndLook() {
	var steps []string
	if p.unseen() {
		steps = append(steps, p.openLock())
	}
	if p.handover == rename {
		steps = append(steps, `name = folder + "/renamed"`)
	}
	steps = append(steps, p.handover.receive)
	if p.descriptor == newDescriptor && p.look != execute {
		steps = append(steps, p.openFile())
	}
	steps = append(steps, "b2a_base64("+p.look.code+")")

	text, err := p.reader.Run(strings.Join(steps, "\n"))
	seen, decodeErr := base64.StdEncoding.DecodeString(text)
	if err := errors.Join(err, decodeErr); err != nil {
		p.lookErr = err.Error()
	}
	p.seen = string(seen)
}

func (p *play) end() {
	p.programs.put(p.writer)
	p.programs.put(p.reader)
}
