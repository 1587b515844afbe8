package repair_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

var seedFlag = flag.Uint64("seed", 0, "seed of the only history to run; 0 runs some")

// Files are written, truncated and removed while members come and go. Passes run at random, some with stale reports. In
// the end every extent must be fully replicated, every store must hold exactly the mapped blocks, and the files must
// match the model.
func TestRepairMatchesModelUnderRandomOps(t *testing.T) {
	first, n := testenv.FirstSeed(), testenv.ByTier[uint64](6, 60, 600)
	if *seedFlag != 0 {
		first = *seedFlag
		n = 1
	}
	for seed := first; seed < first+n; seed++ {
		ok := t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			clocktest.Run(t, func(t *testing.T) { runRandomHistory(t, seed) })
		})
		if !ok {
			return
		}
	}
}

// randomHistory is a rig with a model of its files.
type randomHistory struct {
	*repairRig
	rng          *rand.Rand
	files        map[meta.Ino][]byte
	names        map[meta.Ino]string
	filesCreated int
}

func runRandomHistory(t *testing.T, seed uint64) {
	h := &randomHistory{
		repairRig: newRig(t, 3+int(seed%2)),
		rng:       rand.New(rand.NewPCG(seed, 1)),
		files:     map[meta.Ino][]byte{},
		names:     map[meta.Ino]string{},
	}
	stop := h.startPool()
	defer stop()
	for range 80 {
		h.applyRandomStep()
		time.Sleep(time.Second)
	}

	h.setAway(false, h.ids...)
	h.beforeOp = nil
	h.runUntilIdle()
	time.Sleep(time.Minute) // the pool deletes the bytes of failed attempts
	h.endSession()
	h.sweepAll()

	if n := h.extentsBelowTarget(); n != 0 {
		t.Errorf("%d extents are below their copies", n)
	}
	if n := len(h.loggedExtents()); n != 0 {
		t.Errorf("%d extents are still logged", n)
	}

	var inos []meta.Ino
	for ino, want := range h.files {
		inos = append(inos, ino)
		h.requireContent(ino, want)
	}
	h.checkStoresMatchMaps(inos...)

	v := h.metaView()
	defer v.Close()
	if u, err := v.Usage(); err != nil || int(u.Inodes) != len(inos)+1 {
		t.Errorf("%+v for %d files, %v", u, len(inos), err)
	}
}

func (h *randomHistory) pickFile() (meta.Ino, bool) {
	for ino := range h.files {
		candidate := ino
		for other := range h.files {
			candidate = min(candidate, other)
		}
		steps := h.rng.IntN(len(h.files))
		for ; steps > 0; steps-- {
			next := meta.Ino(1 << 60)
			for other := range h.files {
				if other > candidate {
					next = min(next, other)
				}
			}
			candidate = next
		}
		return candidate, true
	}
	return 0, false
}

func (h *randomHistory) applyRandomStep() {
	switch h.rng.IntN(20) {
	case 0:
		if len(h.files) < 4 {
			h.filesCreated++
			name := fmt.Sprint(h.filesCreated)
			layout := placement.Layout{Copies: uint8(h.rng.IntN(4)), UnitBlocks: uint32(h.rng.IntN(3) * 3)}
			if h.rng.IntN(2) == 0 {
				layout = placement.Layout{Data: 2, Parity: 1}
			}
			ino := h.createFile(name, layout)
			h.files[ino] = nil
			h.names[ino] = name
		}
	case 1, 2, 3, 4:
		h.overwrite()
	case 5:
		h.truncate()
	case 6:
		if ino, ok := h.pickFile(); ok && h.rng.IntN(3) == 0 {
			h.mustApply(meta.Unlink{Dir: meta.Root, Name: h.names[ino]})
			delete(h.files, ino)
		}
	case 7: // at most one member is away
		h.setAway(false, h.ids...)
		h.setAway(h.rng.IntN(4) > 0, h.ids[h.rng.IntN(len(h.ids))])
	case 8:
		h.beforeOp = nil
		if h.rng.IntN(2) == 0 { // something happens in between
			calls := 0
			h.beforeOp = func(meta.Op) {
				h.mu.Lock()
				calls++
				isSecondOp := calls == 2
				h.mu.Unlock()
				if isSecondOp {
					h.overwrite()
				}
			}
		}
		h.restoreCopies()
		h.beforeOp = nil
	case 9:
		h.settle()
	case 10:
		h.reapOrphans()
	case 12:
		h.defragmentRandomFile()
	case 13, 14:
		h.clone()
	case 15:
		h.punch()
	case 16, 17, 18:
		h.convert()
	case 19:
		if h.rng.IntN(3) == 0 {
			h.removeRandomMember()
		}
	case 11:
		if h.rng.IntN(3) == 0 {
			h.endSession()
		}
		h.sweepAll()
	}
}

// defragmentRandomFile defragments a file, sometimes while it is written.
func (h *randomHistory) defragmentRandomFile() {
	if ino, ok := h.pickFile(); ok {
		// It may fail by a conflict or for lack of peers.
		h.withRandomWrite(func() { _, _ = h.DefragmentWindow(ctx, ino, 0) })
	}
}

// convert converts files to stripes, sometimes while they are written.
func (h *randomHistory) convert() {
	if h.rng.IntN(2) == 0 {
		h.settle()
	}
	var inos []meta.Ino
	for ino := range h.files {
		inos = append(inos, ino)
	}
	slices.Sort(inos)
	// It may fail for lack of peers.
	h.withRandomWrite(func() {
		_, _ = h.Convert(ctx, rewrite.ConvertOptions{Before: time.Now(), Rate: 1 << 40, Files: inos})
	})
}

// removeRandomMember drains and removes a member once repair is idle. Others join if too few are left for all copies.
func (h *randomHistory) removeRandomMember() {
	h.setAway(false, h.ids...)
	h.beforeOp = nil
	h.runUntilIdle()
	leavingPeer := h.ids[1+h.rng.IntN(len(h.ids)-1)]
	h.drain(leavingPeer)
	h.runUntilIdle()
	h.removeMember(leavingPeer)

	for ino, want := range h.files {
		h.requireContent(ino, want)
	}
	for len(h.ids) < 3 || (h.rng.IntN(2) == 0 && len(h.ids) < 5) {
		h.addMember()
	}
}

// withRandomWrite runs a pass. Sometimes a write happens in the middle of it.
func (h *randomHistory) withRandomWrite(pass func()) {
	h.beforeOp = nil
	if h.rng.IntN(2) == 0 {
		pending := true
		h.beforeOp = func(meta.Op) {
			h.mu.Lock()
			isFirstOp := pending
			pending = false
			h.mu.Unlock()
			if isFirstOp {
				h.overwrite()
			}
		}
	}
	pass()
	h.beforeOp = nil
}

func (h *randomHistory) overwrite() {
	ino, ok := h.pickFile()
	if !ok {
		return
	}
	off, n := h.rng.IntN(24), 1+h.rng.IntN(12)
	data := testBlocks(n, byte(h.rng.Uint32()))
	at := int64(off) * blockstore.Size

	write := h.write
	if (off+n)%2 == 0 {
		write = h.writeLogged
	}
	if _, err := write(ino, at, data); err != nil {
		return // no file to write to
	}

	f := h.files[ino]
	if end := int(at) + len(data); end > len(f) {
		f = append(f, make([]byte, end-len(f))...)
	}
	copy(f[at:], data)
	h.files[ino] = f
}

// clone clones a part of a file into another file, or into the same one.
func (h *randomHistory) clone() {
	src, ok := h.pickFile()
	if !ok {
		return
	}
	dst, _ := h.pickFile()
	for try := 0; try < 9 && (dst == src || h.stat(dst).Layout != h.stat(src).Layout); try++ {
		dst, _ = h.pickFile()
	}
	if len(h.files[src]) < blockstore.Size {
		return
	}

	const block = blockstore.Size
	srcBlocks := len(h.files[src]) / block
	from, to := h.rng.IntN(srcBlocks), h.rng.IntN(24)
	n := 1 + h.rng.IntN(srcBlocks-from)
	op := meta.CloneRange{
		Src:    src,
		Dst:    dst,
		SrcOff: int64(from * block),
		DstOff: int64(to * block),
		N:      int64(n * block),
	}
	if _, err := h.apply(op); err != nil {
		return // the layouts differ, or the ranges overlap
	}

	data := slices.Clone(h.files[src][from*block : (from+n)*block])
	f := h.files[dst]
	if end := to*block + len(data); end > len(f) {
		f = append(f, make([]byte, end-len(f))...)
	}
	copy(f[to*block:], data)
	h.files[dst] = f
}

func (h *randomHistory) punch() {
	ino, ok := h.pickFile()
	if !ok {
		return
	}
	off, n := h.rng.IntN(24), 1+h.rng.IntN(8)
	h.mustApply(meta.PunchHole{Ino: ino, Off: int64(off * blockstore.Size), N: int64(n * blockstore.Size)})
	f := h.files[ino]
	clear(f[min(len(f), off*blockstore.Size):min(len(f), (off+n)*blockstore.Size)])
}

func (h *randomHistory) truncate() {
	ino, ok := h.pickFile()
	if !ok {
		return
	}
	size := h.rng.IntN(30 * blockstore.Size)
	if _, err := h.apply(meta.SetAttr{Ino: ino, Mask: meta.SetSize, Size: int64(size)}); err != nil {
		return // too many truncations at once
	}
	f := h.files[ino]
	if size > len(f) {
		f = append(f, make([]byte, size-len(f))...)
	}
	h.files[ino] = f[:size:size]
}
