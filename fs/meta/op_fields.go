package meta

import "dfs/net/wire"

// nameLimit is the longest name that an op can carry. It is above NameMax, so that a name that is too long fails in the
// op with fault.NameTooLong, and not in the decoder.
const nameLimit = 4 * NameMax

// entryFields encodes or decodes a name in a directory.
func entryFields(f *wire.FieldCodec, dir *Ino, name *string) {
	wire.Uints(f, dir)
	wire.String(f, name, nameLimit)
}

// inosFields encodes or decodes a list of up to ListMax inodes.
func inosFields(f *wire.FieldCodec, inos *[]Ino) {
	wire.List(f, inos, ListMax, func(i *Ino) { wire.Uints(f, i) })
}

// truncatedField encodes or decodes a small number. A value that is too large for T is no error, and keeps its low
// bits. This must not change, because all versions must read an op alike.
func truncatedField[T ~uint16 | ~uint32](f *wire.FieldCodec, v *T) {
	wide := uint64(*v)
	wire.Uints(f, &wide)
	if f.Reading() {
		*v = T(wide)
	}
}
