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
