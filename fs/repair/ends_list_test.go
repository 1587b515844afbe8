package repair_test

import (
	"testing"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

func (r endRig) loseEnd() {
	r.do(r.growth())
	r.cutPower()
	r.start(0, true)
	r.start(1, true)
	r.expect(1, 0)
}

// named reports whether people are told of the file. With search, it may lack its key.
func (r endRig) named(search bool) bool {
	v := r.image()
	defer v.Close()
	var unlisted []meta.Ino
	for after := meta.Ino(0); search; search = after != 0 {
		found, next, err := v.UnlistedLostTails(after, 1)
		if err != nil {
			r.t.Fatal(err)
		}
		unlisted = append(unlisted, found...)
		after = next
	}
	files, err := v.FilesWithLostTail(unlisted)
	if err != nil {
		r.t.Fatal(err)
	}
	return len(files) == 1
}

func (r endRig) writeFromStart(n int) meta.Op {
	pieces, err := r.pool.Write(ctx, blocks(n, 2), blockstore.ExtentOwner{Ino: uint64(r.ino)}, two)
	if err != nil {
		r.t.Fatal(err)
	}
	op := r.commit(r.ino, 0, pieces)
	op.TruncGen = r.stat(r.ino).TruncGen
	return op
}

func TestShortenedFileStaysNamed(t *testing.T) {
	accept := func(r endRig, upto uint64) meta.Op {
		return meta.RecordLostFileTails{Inos: []meta.Ino{r.ino}, Accept: upto}
	}
	for name, c := range map[string]struct {
		op    func(endRig) meta.Op
		stays bool
	}{
		"append":     {func(r endRig) meta.Op { return r.growth() }, true},
		"patch":      {func(r endRig) meta.Op { return r.writeFromStart(1) }, true},
		"overwrite":  {func(r endRig) meta.Op { return r.writeFromStart(endBlocks) }, false},
		"empty":      {func(r endRig) meta.Op { return meta.SetAttr{Ino: r.ino, Mask: meta.SetSize} }, false},
		"remove":     {func(endRig) meta.Op { return meta.Unlink{Dir: meta.Root, Name: "f"} }, false},
		"accept":     {func(r endRig) meta.Op { return accept(r, r.now()) }, false},
		"old accept": {func(r endRig) meta.Op { return accept(r, 1) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newEndRig(t, two)
			r.fact(state.RaiseFormatLevel{Level: level.OnlyCopy})
			r.loseEnd()
			if !r.named(false) {
				t.Fatal("the file is not named")
			}

			r.do(c.op(r))
			r.do(accept(r, 0))
			if r.named(true) != c.stays {
				t.Errorf("named: %v", !c.stays)
			}
		})
	}
}

func TestFileThatAReleaseHasShortenedIsNamed(t *testing.T) {
	r := newEndRig(t, two)
	r.loseEnd()
	if r.named(false) || !r.named(true) {
		t.Fatal("the file has a key at a released level, or no search finds it")
	}
	r.fact(state.RaiseFormatLevel{Level: level.OnlyCopy})
	r.do(meta.RecordLostFileTails{Inos: []meta.Ino{r.ino, meta.Root, 999}})
	r.do(r.growth())
	if !r.named(false) {
		t.Error("the file is not named")
	}
}
