package meta

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/testenv"
)

// A merged change has the same effect as the two changes one after the other.
func TestMergedSetAttrEqualsBothInSequence(t *testing.T) {
	rng := testenv.PCG(t, 1, 2)
	randomTime := func() Time { return Time(rng.Int64N(100)) }
	randomSetAttr := func() SetAttr {
		return SetAttr{
			Mask:   rng.Uint32N(KillPriv<<1) &^ (SetSize | SetCtime),
			Mode:   rng.Uint32N(modeBits + 1),
			UID:    rng.Uint32N(9),
			GID:    rng.Uint32N(9),
			Atime:  randomTime(),
			Mtime:  randomTime(),
			Btime:  randomTime(),
			Time:   randomTime(),
			Layout: placement.Layout{Copies: uint8(rng.UintN(4))},
			Flags:  WindowsFlags(rng.UintN(16)),
		}
	}

	for range 10_000 {
		first, second := randomSetAttr(), randomSetAttr()
		merged := Inode{Type: File, Mode: rng.Uint32N(modeBits + 1), Ctime: randomTime()}
		sequential := merged
		first.Merge(second).ApplyTo(&merged)
		first.ApplyTo(&sequential)
		second.ApplyTo(&sequential)
		if merged != sequential {
			t.Fatalf("%+v, then %+v:\n%+v, want\n%+v", first, second, merged, sequential)
		}
	}
}
