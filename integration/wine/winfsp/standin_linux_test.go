package winfsp

import (
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/integration/wine"
)

// Results of requests: numbers of Microsoft's C library, and those of testdata/access.c.
const (
	notOwner       = -1
	notFound       = -2
	denied         = -13
	collision      = -17
	notSameDevice  = -18
	writeProtected = -30
	notEmpty       = -41
	unreachable    = -110
	reparse        = -1000
	cannotDelete   = -1002
)

// Rights, options and attributes of CreateFile.
const (
	readData, appendData, execute, readAttributes, writeAttributes, deleteAccess = 0x1, 0x4, 0x20, 0x80, 0x100, 0x10000

	genericRead, genericWrite, writeSecurity = 0x120089, 0x120116, 0xc0000

	directory, writeThrough, deleteOnClose = 0x1, 0x2, 0x1000

	readOnly, hidden, archive, normal = 0x1, 0x2, 0x20, 0x80
)

// Callers, by the SIDs in their tokens. None of them runs the daemon.
const (
	aliceSID = "S-1-5-21-1-2-3-1001"

	anyUser       = " S-1-1-0 S-1-5-11 S-1-5-32-545 "
	alice         = anyUser + aliceSID + " "
	bob           = anyUser + "S-1-5-21-1-2-3-1002 "
	administrator = anyUser + "S-1-5-21-1-2-3-500 S-1-5-32-544 "
	anonymous     = " S-1-5-7 "
)

// fakeWinFsp is the stand-in for WinFsp in a peer's daemon; see testdata/winfsp.c.
type fakeWinFsp struct {
	t      *testing.T
	dir    string
	caller string
	used   map[int]bool // handles
}

// newFakeWinFsp installs the stand-in for one peer.
func newFakeWinFsp(t *testing.T, p *wine.Peer) fakeWinFsp {
	t.Helper()
	s := fakeWinFsp{t: t, dir: t.TempDir(), caller: alice, used: map[int]bool{}}
	s.must(wine.CompileDLL(filepath.Join(s.dir, "winfsp-x64.dll"), `#include "winfsp.c"`, "-Itestdata", "-lws2_32",
		"-lntdll"))
	p.Env = append(p.Env, "WINEPATH="+wine.Path(s.dir), "STANDIN="+wine.Path(s.dir))
	return s
}

func (s fakeWinFsp) as(caller string) fakeWinFsp {
	s.caller = caller
	return s
}

func (s fakeWinFsp) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s fakeWinFsp) waitFor(what string, done func() bool) {
	s.t.Helper()
	for end := time.Now().Add(wine.WaitTimeout); !done(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("waited in vain: %s", what)
		}
	}
}

// writeControlFile creates a file that controls the stand-in, and returns a function that removes it.
func (s fakeWinFsp) writeControlFile(name, text string) (undo func()) {
	s.t.Helper()
	s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	return func() { os.Remove(filepath.Join(s.dir, name)) }
}

// duringStage calls begin, which must not block, and runs meanwhile while the stand-in waits at a stage.
func (s fakeWinFsp) duringStage(stage string, begin, meanwhile func()) {
	s.t.Helper()
	defer s.writeControlFile("hold-"+stage, "")()
	begin()
	s.waitFor("the stand-in reaches the stage "+stage, func() bool {
		return os.Remove(filepath.Join(s.dir, "at-"+stage)) == nil
	})
	meanwhile()
}

// send sends a request, and returns a function that waits for its reply.
func (s fakeWinFsp) send(verb string, handle int, args ...any) func() (values []string, result int) {
	s.t.Helper()
	port, err := os.ReadFile(filepath.Join(s.dir, "port"))
	s.must(err)
	c, err := net.Dial("tcp", "127.0.0.1:"+string(port))
	s.must(err)
	s.must(c.SetDeadline(time.Now().Add(wine.WaitTimeout)))

	line := fmt.Sprintf("%s\t%s\t%d", s.caller, verb, handle)
	for _, a := range args {
		line += fmt.Sprint("\t", a)
	}
	_, err = io.WriteString(c, line)
	s.must(err)
	s.must(c.(*net.TCPConn).CloseWrite())

	return func() ([]string, int) {
		s.t.Helper()
		defer c.Close()
		reply, err := io.ReadAll(c)
		s.must(err)
		lines := strings.Split(strings.TrimSuffix(string(reply), "\n"), "\n")
		result, err := strconv.Atoi(lines[len(lines)-1])
		s.must(err)
		return lines[:len(lines)-1], result
	}
}

// handle is an open file or directory.
type handle struct {
	fakeWinFsp
	number int
	node   string // the name under which the driver knows it
}

// tryOpen is CreateFile; how is "open", "create" or "overwrite".
func (s fakeWinFsp) tryOpen(file, how string, access, options, attributes int) (handle, int) {
	s.t.Helper()
	h := handle{fakeWinFsp: s}
	for s.used[h.number] {
		h.number++
	}
	values, result := s.send("open", h.number, file, how, access, options, attributes)()
	if result == 0 {
		s.used[h.number] = true
		h.node = values[0]
	}
	return h, result
}

func (s fakeWinFsp) createFile(file, how string, access, options, attributes int) handle {
	s.t.Helper()
	h, result := s.tryOpen(file, how, access, options, attributes)
	if result != 0 {
		s.t.Fatalf("%s %s: result %d", how, file, result)
	}
	return h
}

func (s fakeWinFsp) open(file string, access int) handle {
	s.t.Helper()
	return s.createFile(file, "open", access, 0, 0)
}

func (s fakeWinFsp) checkOpenFails(want int, file, how string, access int) {
	s.t.Helper()
	if _, result := s.tryOpen(file, how, access, 0, 0); result != want {
		s.t.Errorf("%s %s with rights %#x by%s: result %d, want %d", how, file, access, s.caller, result, want)
	}
}

// wantResult sends a request that must have the given result.
func (h handle) wantResult(want int, verb string, args ...any) []string {
	h.t.Helper()
	values, result := h.send(verb, h.number, args...)()
	if result != want {
		h.t.Fatalf("%s of %s: result %d, want %d", verb, h.node, result, want)
	}
	return values
}

func (h handle) mustSend(verb string, args ...any) []string {
	h.t.Helper()
	return h.wantResult(0, verb, args...)
}

func (h handle) close() {
	h.t.Helper()
	h.mustSend("close")
	delete(h.used, h.number)
}

func (h handle) write(at int, text string) {
	h.t.Helper()
	for piece := range slices.Chunk([]byte(text), 64<<10) {
		h.mustSend("write", at, hex.EncodeToString(piece))
		at += len(piece)
	}
}

// rename renames an open file; verb is "rename" or "replace".
func (h handle) rename(verb, to string) {
	h.t.Helper()
	dir := h.open(path.Dir(to), readAttributes)
	defer dir.close()
	h.mustSend(verb, dir.number, path.Base(to))
}

// read returns the contents of a file that is opened with these rights.
func (s fakeWinFsp) read(file string, access int) (text string) {
	s.t.Helper()
	h := s.open(file, access)
	defer h.close()
	for {
		piece, err := hex.DecodeString(h.mustSend("read", len(text))[0])
		s.must(err)
		if len(piece) == 0 {
			return text
		}
		text += string(piece)
	}
}

// moveFile is MoveFile, or with the verb "replace" MoveFileEx.
func (s fakeWinFsp) moveFile(verb, from, to string) {
	s.t.Helper()
	h := s.open(from, deleteAccess|readAttributes)
	defer h.close()
	h.rename(verb, to)
}

// deleteFile is DeleteFile or RemoveDirectory.
func (s fakeWinFsp) deleteFile(want int, file string) {
	s.t.Helper()
	h := s.open(file, deleteAccess|readAttributes)
	defer h.close()
	h.wantResult(want, "delete")
}

// setAttributes is SetFileAttributes.
func (s fakeWinFsp) setAttributes(want int, file string, attributes int) {
	s.t.Helper()
	h := s.open(file, writeAttributes)
	defer h.close()
	h.wantResult(want, "basic", attributes, 0)
}

func (s fakeWinFsp) createDirectory(dir string) {
	s.t.Helper()
	s.createFile(dir, "create", readData, directory, normal).close()
}

// copyFile writes a file as CopyFile does: the size, the bytes, and the time of the original.
func (s fakeWinFsp) copyFile(to, text string, written time.Time) {
	s.t.Helper()
	h := s.createFile(to, "overwrite", genericRead|genericWrite|deleteAccess, 0, archive)
	defer h.close()
	h.mustSend("size", len(text))
	h.write(0, text)
	h.mustSend("basic", -1, written.Unix())
}

// waitForChange waits until a watched directory reports a change. Windows programs ignore the case of its name.
func (h handle) waitForChange(change string) {
	h.t.Helper()
	h.waitFor(fmt.Sprintf("the watcher of %s hears %q", h.node, change), func() bool {
		return slices.ContainsFunc(h.mustSend("watch"), func(got string) bool { return strings.EqualFold(got, change) })
	})
}
