package fuse

import (
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// An update of go-fuse, or another capability, can change the reply to INIT.
func TestProtocolIsThatOfTheReleases(t *testing.T) {
	if got := Protocol(); got != FirstProtocol {
		t.Errorf("running releases cannot reload into this version: %q, was %q", got, FirstProtocol)
	}
}

func TestOnlyTheProtocolMustStayForAMount(t *testing.T) {
	sum := func(change func(*fuse.MountOptions)) [32]byte {
		in := fuse.InitIn{Major: 7, Minor: 40, MaxReadAhead: 128 << 10, Flags: fuse.CAP_POSIX_LOCKS}
		in.Opcode, in.Length = opInit, uint32(len(bytesOf(&in)))
		var s Server
		s.o.setDefaults()
		o := s.options()
		reply := make([]byte, smallBytes)
		change(o)
		server := fuse.NewProtocolServer(fuse.NewDefaultRawFileSystem(), o)
		n, _ := server.HandleRequest([][]byte{bytesOf(&in)}, [][]byte{reply})
		return s.termsSum(bytesOf(&in), reply[:n])
	}
	usual := sum(func(*fuse.MountOptions) {})
	if sum(func(o *fuse.MountOptions) {
		o.MaxBackground = 128
		o.MaxReadAhead = 4096
	}) != usual {
		t.Error("other tuning ends the mount")
	}
	if sum(func(o *fuse.MountOptions) { o.EnableLocks = false }) == usual ||
		sum(func(o *fuse.MountOptions) { o.MaxWrite /= 2 }) == usual {
		t.Error("a mount with another protocol is taken over")
	}
}
