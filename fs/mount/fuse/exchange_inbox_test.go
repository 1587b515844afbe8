//go:build linux

package fuse

import (
	"encoding/binary"
	"os"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/ledger"
)

// A daemon reads a RELEASE, then another request, and dies before it has answered either.
func TestUnansweredReleaseSurvivesDaemonCrash(t *testing.T) {
	device, kernel, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	defer kernel.Close()

	memory := make([]byte, ledger.SizeFor(8))
	l := ledger.New(memory, ledger.MountTerms{})
	for i, op := range []uint32{opRelease, opRead} {
		request := make([]byte, 64)
		binary.NativeEndian.PutUint32(request[4:], op)
		binary.NativeEndian.PutUint64(request[40:], uint64(7+i))
		kernel.Write(request)
		if buffer := newRequestBuffer(); buffer.read(int(device.Fd()), l) != nil ||
			string(buffer.request) != string(request) {
			t.Fatalf("read %x", buffer.request)
		}
	}

	l = ledger.Open(memory)
	recordUnfinishedInboxes(l)
	var closedHandles []uint64
	for _, e := range l.All(ledger.Closed) {
		closedHandles = append(closedHandles, e.ID)
	}

	if len(closedHandles) != 1 || closedHandles[0] != 7 {
		t.Errorf("closed: %v", closedHandles)
	}
}

func TestUnrecoverableLostRequestsInvalidateLedger(t *testing.T) {
	for name, c := range map[string]struct {
		op, flags             uint32
		requests              int
		finished, wantInvalid bool
	}{
		"a write":                   {op: opWrite, requests: 1},
		"mapped pages":              {op: opWrite, flags: fuse.WRITE_CACHE, requests: 1, wantInvalid: true},
		"mapped pages, carried out": {op: opWrite, flags: fuse.WRITE_CACHE, requests: 65, finished: true},
		"closes":                    {op: opFlush, requests: 64},
		"a close without an inbox":  {op: opFlush, requests: 65, wantInvalid: true},
	} {
		device, kernel, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer device.Close()
		defer kernel.Close()

		memory, request := make([]byte, ledger.SizeFor(100)), make([]byte, 80)
		l := ledger.New(memory, ledger.MountTerms{})
		l.BeginReading()
		binary.NativeEndian.PutUint32(request[4:], c.op)
		binary.NativeEndian.PutUint32(request[60:], c.flags)

		buffers := make([]requestBuffer, c.requests)
		for i := range buffers {
			kernel.Write(request)
			if err := buffers[i].read(int(device.Fd()), l); err != nil {
				t.Fatal(err)
			}
		}
		for i := 0; c.finished && i < len(buffers); i++ {
			buffers[i].dropRequest()
		}

		ledger.Open(memory) // by a daemon that dies at once
		l = ledger.Open(memory)
		recordUnfinishedInboxes(l)
		if l.Valid() == c.wantInvalid {
			t.Errorf("%s: the mount goes on: %v", name, l.Valid())
		}
	}
}

func TestInterruptedUnlockFailsItsHandle(t *testing.T) {
	device, kernel, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	defer kernel.Close()

	memory := make([]byte, ledger.SizeFor(100))
	l := ledger.New(memory, ledger.MountTerms{})
	l.BeginReading()
	const interrupted, finished, locking = 0, 1, 2
	for id, kind := range []uint32{interrupted: syscall.F_UNLCK, finished: syscall.F_UNLCK, locking: syscall.F_RDLCK} {
		request := fuse.LkIn{InHeader: fuse.InHeader{Opcode: opSetLk}, Fh: uint64(id), Lk: fuse.FileLock{Typ: kind}}
		binary.Write(kernel, binary.NativeEndian, request)
		var buffer requestBuffer
		if err := buffer.read(int(device.Fd()), l); err != nil {
			t.Fatal(err)
		}
		if id == finished {
			buffer.dropRequest()
		}
	}

	l = ledger.Open(memory)
	recordUnfinishedInboxes(l)
	var failedHandles []uint64
	for _, e := range l.All(ledger.Closed) {
		if e.Flags == unlockOnly {
			failedHandles = append(failedHandles, e.ID)
		}
	}

	if len(failedHandles) != 1 || failedHandles[0] != interrupted || !l.Valid() {
		t.Errorf("the handles %v fail; the mount goes on: %v", failedHandles, l.Valid())
	}
}
