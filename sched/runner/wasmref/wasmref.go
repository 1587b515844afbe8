// Package wasmref encodes references to WebAssembly modules on the drive. A task has a reference as its program if the
// module is too large for the log.
//
// A reference is itself a valid module, so it is scheduled like one. It contains the module's checksum, so cached
// results and estimates belong to one version of the module. A peer of an older release runs the reference itself,
// which fails with an advice.
package wasmref

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// Magic begins every module in binary form.
const Magic = "\x00asm"

// Reference names a module.
type Reference struct {
	Path string // on the drive, without symbolic links
	Sum  [sha256.Size]byte
}

// prefix is a module whose only function, _start, is imported from a module that does not exist. The error names that.
var prefix = slices.Concat(
	[]byte(Magic+"\x01\x00\x00\x00"),
	section(1, "\x01\x60\x00\x00"),
	section(2, "\x01"+withLength("this peer needs an update of dfs to run modules of over 60 KiB")+"\x01f\x00\x00"),
	section(7, "\x01"+withLength("_start")+"\x00\x00"),
)

var sectionName = withLength("dfs.reference")

func withLength(s string) string { return string(binary.AppendUvarint(nil, uint64(len(s)))) + s }

func section(id byte, contents string) []byte { return append([]byte{id}, withLength(contents)...) }

// Encode returns r as a program.
func (r Reference) Encode() []byte {
	return slices.Concat(prefix, section(0, sectionName+string(r.Sum[:])+r.Path))
}

// Decode is the inverse of Encode. It reports whether program is a reference.
func Decode(program []byte) (r Reference, ok bool) {
	if !bytes.HasPrefix(program, prefix) {
		return r, false
	}
	_, contents, _ := bytes.Cut(program[len(prefix):], []byte(sectionName))
	r.Path = string(contents[copy(r.Sum[:], contents):])
	return r, bytes.Equal(program, r.Encode())
}
