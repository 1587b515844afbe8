package meta

import "dfs/net/wire"

// nameLimit lets names arrive that are too long, so that their error has the right kind.
const nameLimit = 4 * NameMax

func entryFields(f *wire.FieldCodec, dir *Ino, name *string) {
	wire.Uints(f, dir)
	wire.String(f, name, nameLimit)
}

func inosFields(f *wire.FieldCodec, inos *[]Ino) {
	wire.List(f, inos, ListMax, func(i *Ino) { wire.Uints(f, i) })
}

// truncatedField is a number of which a reader keeps the low bits. All versions must read an op alike.
func truncatedField[T ~uint16 | ~uint32](f *wire.FieldCodec, v *T) {
	wide := uint64(*v)
	wire.Uints(f, &wide)
	if f.Reading() {
		*v = T(wide)
	}
}
