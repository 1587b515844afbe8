package repair_test

import (
	"testing"

	"dfs/blockstore"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

func (r lostTailRig) loseTail() {
	r.mustApply(r.appendOp())
	r.cutPower()
	r.checkTailsOn(0, true)
	r.checkTailsOn(1, true)
	r.checkSizeAndPending(1, 0)
}

// isListedAsLost reports whether FilesWithLostTail lists the file. With search, files without a key are included.
func (r lostTailRig) isListedAsLost(search bool) bool {
	v := r.metaView()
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

func (r lostTailRig) writeFromStart(n int) meta.Op {
	pieces, err := r.pool.Write(ctx, testBlocks(n, 2), blockstore.ExtentOwner{Ino: uint64(r.ino)}, twoCopies)
	if err != nil {
		r.t.Fatal(err)
	}
	op := r.commitOp(r.ino, 0, pieces)
	op.TruncGen = r.stat(r.ino).TruncGen
	return op
}

func TestLostTailIsListedUntilOverwrittenOrAccepted(t *testing.T) {
	acceptOp := func(r lostTailRig, upto uint64) meta.Op {
		return meta.RecordLostFileTails{Inos: []meta.Ino{r.ino}, Accept: upto}
	}
	for name, tc := range map[string]struct {
		op         func(lostTailRig) meta.Op
		wantListed bool
	}{
		"append":     {func(r lostTailRig) meta.Op { return r.appendOp() }, true},
		"patch":      {func(r lostTailRig) meta.Op { return r.writeFromStart(1) }, true},
		"overwrite":  {func(r lostTailRig) meta.Op { return r.writeFromStart(tailBlocks) }, false},
		"empty":      {func(r lostTailRig) meta.Op { return meta.SetAttr{Ino: r.ino, Mask: meta.SetSize} }, false},
		"remove":     {func(lostTailRig) meta.Op { return meta.Unlink{Dir: meta.Root, Name: "f"} }, false},
		"accept":     {func(r lostTailRig) meta.Op { return acceptOp(r, r.logIndex()) }, false},
		"old accept": {func(r lostTailRig) meta.Op { return acceptOp(r, 1) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLostTailRig(t, twoCopies)
			r.applyFact(state.RaiseFormatLevel{Level: level.OnlyCopy})
			r.loseTail()
			if !r.isListedAsLost(false) {
				t.Fatal("the file is not named")
			}

			r.mustApply(tc.op(r))
			r.mustApply(acceptOp(r, 0))
			if r.isListedAsLost(true) != tc.wantListed {
				t.Errorf("named: %v", !tc.wantListed)
			}
		})
	}
}

func TestLostTailFromOlderFormatLevelIsFoundAndListed(t *testing.T) {
	r := newLostTailRig(t, twoCopies)
	r.loseTail()
	if r.isListedAsLost(false) || !r.isListedAsLost(true) {
		t.Fatal("the file has a key at a released level, or no search finds it")
	}
	r.applyFact(state.RaiseFormatLevel{Level: level.OnlyCopy})
	r.mustApply(meta.RecordLostFileTails{Inos: []meta.Ino{r.ino, meta.Root, 999}})
	r.mustApply(r.appendOp())
	if !r.isListedAsLost(false) {
		t.Error("the file is not named")
	}
}
