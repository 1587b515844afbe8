package fuse

import (
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// An update of go-fuse, or another capability, can change the reply to INIT.
func TestProtocolMatchesReleasedVersions(t *testing.T) {
	const released = "7.28, capabilities 0x1070d6b47f, writes of 1048576"
	if got := Protocol(); got != released {
		t.Errorf("running releases cannot reload into this version: %q, was %q", got, released)
	}
}

func TestTermsSumCoversProtocolButNotTuning(t *testing.T) {
	termsSumWith := func(change func(*fuse.MountOptions)) [32]byte {
		in := fuse.InitIn{Major: 7, Minor: 40, MaxReadAhead: 128 << 10, Flags: fuse.CAP_POSIX_LOCKS}
		in.Opcode, in.Length = opInit, uint32(len(bytesOf(&in)))
		var s Server
		s.opts.setDefaults()
		opts := s.mountOptions()
		reply := make([]byte, smallBytes)
		change(opts)
		server := fuse.NewProtocolServer(fuse.NewDefaultRawFileSystem(), opts)
		n, _ := server.HandleRequest([][]byte{bytesOf(&in)}, [][]byte{reply})
		return s.termsSum(bytesOf(&in), reply[:n])
	}

	defaultSum := termsSumWith(func(*fuse.MountOptions) {})
	if termsSumWith(func(opts *fuse.MountOptions) {
		opts.MaxBackground = 128
		opts.MaxReadAhead = 4096
	}) != defaultSum {
		t.Error("other tuning ends the mount")
	}
	if termsSumWith(func(opts *fuse.MountOptions) { opts.EnableLocks = false }) == defaultSum ||
		termsSumWith(func(opts *fuse.MountOptions) { opts.MaxWrite /= 2 }) == defaultSum {
		t.Error("a mount with another protocol is taken over")
	}
}
