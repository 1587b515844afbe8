//go:build linux

package fuse

import (
	"encoding/binary"
	"os"
	"testing"

	"dfs/fs/mount/ledger"
)

// A daemon reads a RELEASE, then another request, and dies before it has answered either.
func TestReleaseOutlivesItsReader(t *testing.T) {
	device, kernel, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	defer kernel.Close()
	memory := make([]byte, ledger.Bytes(8))
	l := ledger.New(memory, ledger.Terms{})
	for i, op := range []uint32{opRelease, opRead} {
		request := make([]byte, 64)
		binary.NativeEndian.PutUint32(request[4:], op)
		binary.NativeEndian.PutUint64(request[40:], uint64(7+i))
		kernel.Write(request)
		if x := newExchange(); x.read(int(device.Fd()), l) != nil || string(x.request) != string(request) {
			t.Fatalf("read %x", x.request)
		}
	}
	l = ledger.Open(memory)
	emptyInboxes(l)
	var closed []uint64
	for _, e := range l.All(ledger.Closed) {
		closed = append(closed, e.ID)
	}
	if len(closed) != 1 || closed[0] != 7 {
		t.Errorf("closed: %v", closed)
	}
}
