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
	resultNotOwner       = -1
	resultNotFound       = -2
	resultDenied         = -13
	resultCollision      = -17
	resultNotSameDevice  = -18
	resultWriteProtected = -30
	resultNotEmpty       = -41
	resultUnreachable    = -110
	resultReparse        = -1000
	resultCannotDelete   = -1002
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
	t           *testing.T
	dir         string
	caller      string
	usedHandles map[int]bool // handles
}

// newFakeWinFsp installs the stand-in for one peer.
func newFakeWinFsp(t *testing.T, p *wine.Peer) fakeWinFsp {
	t.Helper()
	fake := fakeWinFsp{t: t, dir: t.TempDir(), caller: alice, usedHandles: map[int]bool{}}
	fake.must(wine.CompileDLL(filepath.Join(fake.dir, "winfsp-x64.dll"), `#include "winfsp.c"`,
		"-Itestdata", "-lws2_32", "-lntdll"))
	p.Env = append(p.Env, "WINEPATH="+wine.Path(fake.dir), "STANDIN="+wine.Path(fake.dir))
	return fake
}

func (f fakeWinFsp) asCaller(caller string) fakeWinFsp {
	f.caller = caller
	return f
}

func (f fakeWinFsp) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f fakeWinFsp) waitFor(what string, done func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(wine.WaitTimeout); !done(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("waited in vain: %s", what)
		}
	}
}

// writeControlFile creates a file that controls the stand-in, and returns a function that removes it.
func (f fakeWinFsp) writeControlFile(name, text string) (undo func()) {
	f.t.Helper()
	f.must(os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
	return func() { os.Remove(filepath.Join(f.dir, name)) }
}

// duringStage calls begin, which must not block, and runs meanwhile while the stand-in waits at a stage.
func (f fakeWinFsp) duringStage(stage string, begin, meanwhile func()) {
	f.t.Helper()
	defer f.writeControlFile("hold-"+stage, "")()
	begin()
	f.waitFor("the stand-in reaches the stage "+stage, func() bool {
		return os.Remove(filepath.Join(f.dir, "at-"+stage)) == nil
	})
	meanwhile()
}

// send sends a request, and returns a function that waits for its reply.
func (f fakeWinFsp) send(verb string, handle int, args ...any) func() (values []string, result int) {
	f.t.Helper()
	port, err := os.ReadFile(filepath.Join(f.dir, "port"))
	f.must(err)
	c, err := net.Dial("tcp", "127.0.0.1:"+string(port))
	f.must(err)
	f.must(c.SetDeadline(time.Now().Add(wine.WaitTimeout)))

	line := fmt.Sprintf("%s\t%s\t%d", f.caller, verb, handle)
	for _, a := range args {
		line += fmt.Sprint("\t", a)
	}
	_, err = io.WriteString(c, line)
	f.must(err)
	f.must(c.(*net.TCPConn).CloseWrite())

	return func() ([]string, int) {
		f.t.Helper()
		defer c.Close()
		reply, err := io.ReadAll(c)
		f.must(err)
		lines := strings.Split(strings.TrimSuffix(string(reply), "\n"), "\n")
		result, err := strconv.Atoi(lines[len(lines)-1])
		f.must(err)
		return lines[:len(lines)-1], result
	}
}

// handle is an open file or directory.
type handle struct {
	fakeWinFsp
	number int
	node   string // the name under which the driver knows it
}

// tryOpen is CreateFile; disposition is "open", "create" or "overwrite".
func (f fakeWinFsp) tryOpen(file, disposition string, access, options, attributes int) (handle, int) {
	f.t.Helper()
	h := handle{fakeWinFsp: f}
	for f.usedHandles[h.number] {
		h.number++
	}
	values, result := f.send("open", h.number, file, disposition, access, options, attributes)()
	if result == 0 {
		f.usedHandles[h.number] = true
		h.node = values[0]
	}
	return h, result
}

func (f fakeWinFsp) createFile(file, disposition string, access, options, attributes int) handle {
	f.t.Helper()
	h, result := f.tryOpen(file, disposition, access, options, attributes)
	if result != 0 {
		f.t.Fatalf("%s %s: result %d", disposition, file, result)
	}
	return h
}

func (f fakeWinFsp) open(file string, access int) handle {
	f.t.Helper()
	return f.createFile(file, "open", access, 0, 0)
}

func (f fakeWinFsp) checkOpenFails(want int, file, disposition string, access int) {
	f.t.Helper()
	if _, result := f.tryOpen(file, disposition, access, 0, 0); result != want {
		f.t.Errorf("%s %s with rights %#x by%s: result %d, want %d", disposition, file, access, f.caller, result, want)
	}
}

// requireResult sends a request that must have the given result.
func (h handle) requireResult(want int, verb string, args ...any) []string {
	h.t.Helper()
	values, result := h.send(verb, h.number, args...)()
	if result != want {
		h.t.Fatalf("%s of %s: result %d, want %d", verb, h.node, result, want)
	}
	return values
}

func (h handle) mustSend(verb string, args ...any) []string {
	h.t.Helper()
	return h.requireResult(0, verb, args...)
}

func (h handle) close() {
	h.t.Helper()
	h.mustSend("close")
	delete(h.usedHandles, h.number)
}

func (h handle) write(offset int, text string) {
	h.t.Helper()
	for piece := range slices.Chunk([]byte(text), 64<<10) {
		h.mustSend("write", offset, hex.EncodeToString(piece))
		offset += len(piece)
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
func (f fakeWinFsp) read(file string, access int) (text string) {
	f.t.Helper()
	h := f.open(file, access)
	defer h.close()
	for {
		piece, err := hex.DecodeString(h.mustSend("read", len(text))[0])
		f.must(err)
		if len(piece) == 0 {
			return text
		}
		text += string(piece)
	}
}

// moveFile is MoveFile, or with the verb "replace" MoveFileEx.
func (f fakeWinFsp) moveFile(verb, from, to string) {
	f.t.Helper()
	h := f.open(from, deleteAccess|readAttributes)
	defer h.close()
	h.rename(verb, to)
}

// deleteFile is DeleteFile or RemoveDirectory.
func (f fakeWinFsp) deleteFile(want int, file string) {
	f.t.Helper()
	h := f.open(file, deleteAccess|readAttributes)
	defer h.close()
	h.requireResult(want, "delete")
}

// setAttributes is SetFileAttributes.
func (f fakeWinFsp) setAttributes(want int, file string, attributes int) {
	f.t.Helper()
	h := f.open(file, writeAttributes)
	defer h.close()
	h.requireResult(want, "basic", attributes, 0)
}

func (f fakeWinFsp) createDirectory(dir string) {
	f.t.Helper()
	f.createFile(dir, "create", readData, directory, normal).close()
}

// copyFile writes a file as CopyFile does: the size, the bytes, and the time of the original.
func (f fakeWinFsp) copyFile(to, text string, written time.Time) {
	f.t.Helper()
	h := f.createFile(to, "overwrite", genericRead|genericWrite|deleteAccess, 0, archive)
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
