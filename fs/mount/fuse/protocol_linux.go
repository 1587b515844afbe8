package fuse

import (
	"crypto/sha256"
	"fmt"
	"math"
	"os"
	"slices"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel sends INIT once for each mount. A later daemon must speak the protocol that the first reply has chosen:
// its version, its capabilities and the size of requests. The other fields only tune the kernel, and may differ.

// Protocol describes this version's reply to a kernel that offers everything. Versions with the same result can take
// over each other's mounts.
func Protocol() string {
	in := fuse.InitIn{Major: 7, Minor: math.MaxUint16, Flags: math.MaxUint32, Flags2: math.MaxUint32}
	in.Opcode = opInit
	in.Length = uint32(unsafe.Sizeof(in))

	var s Server
	s.opts.setDefaults()
	reply := make([]byte, smallBytes)
	fuse.NewProtocolServer(fuse.NewDefaultRawFileSystem(), s.mountOptions()).HandleRequest(
		[][]byte{bytesOf(&in)}, [][]byte{reply})

	var out fuse.InitOut
	copy(bytesOf(&out), reply[outHeaderBytes:])
	return fmt.Sprintf("%d.%d, capabilities %#x, writes of %d", out.Major, out.Minor, out.Flags64(), out.MaxWrite)
}

// termsSum returns ledger.MountTerms.Sum.
func (s *Server) termsSum(request, reply []byte) [32]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t %x", s.point, s.device, s.opts.Identity,
		s.opts.AllowOther || os.Geteuid() == 0, withoutTuning(request, reply)))
}

// withoutTuning returns a reply to INIT with fixed values in the fields that may differ. The values must never change,
// because the ledgers of running mounts have their sum.
func withoutTuning(request, reply []byte) []byte {
	var in fuse.InitIn
	var out fuse.InitOut
	copy(bytesOf(&in), request)
	copy(bytesOf(&out), reply[outHeaderBytes:])

	fixed := fuse.InitOut{
		Major:               out.Major,
		Minor:               out.Minor,
		Flags:               out.Flags,
		Flags2:              out.Flags2,
		MaxWrite:            out.MaxWrite,
		MaxPages:            out.MaxPages,
		MaxReadAhead:        in.MaxReadAhead,
		MaxBackground:       64,
		CongestionThreshold: 48,
		MaxStackDepth:       1,
	}

	reply = slices.Clone(reply)
	copy(reply[outHeaderBytes:], bytesOf(&fixed))
	return reply
}

func bytesOf[T any](p *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(p)), unsafe.Sizeof(*p)) }
