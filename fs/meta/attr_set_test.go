package meta

import (
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/fault"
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

func TestChownClearsSetuidOfFilesOnly(t *testing.T) {
	d := newDrive(t, 1)
	f := d.mustApply(Create{Dir: Root, Name: "f", Type: File, Mode: 0o6755}).Inode.Ino
	if n := d.mustApply(SetAttr{Ino: f, Mask: SetUID, UID: 5, Time: 9}).Inode; n.Mode != 0o755 ||
		n.UID != 5 || n.Ctime != 9 {
		t.Fatalf("%+v", n)
	}
	dir := d.mustApply(Create{Dir: Root, Name: "d", Type: Dir, Mode: 0o6755}).Inode.Ino
	if n := d.mustApply(SetAttr{Ino: dir, Mask: SetGID, GID: 5}).Inode; n.Mode != 0o6755 {
		t.Fatalf("%+v", n)
	}
	d.requireRefused(fault.IsDir, SetAttr{Ino: dir, Mask: SetSize, Size: 5})
	d.requireRefused(fault.TooBig, SetAttr{Ino: f, Mask: SetSize, Size: SizeMax + 1})
	d.requireRefused(fault.Invalid, SetAttr{Ino: f, Mask: SetSize, Size: -1})
}
