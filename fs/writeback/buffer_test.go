package writeback

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"dfs/net/testenv"
)

// Random writes, truncations and takes are compared with a byte array and a map of the dirty bytes.
func TestWriteBufferMatchesByteArrayModel(t *testing.T) {
	for seed := range testenv.Seeds(t, 30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		const size = WindowBytes + 4096 // across a window's border
		base := int64(WindowBytes - 4096)
		var buffer writeBuffer
		model, dirty := make([]byte, size), make([]bool, size)

		for step := range 300 {
			off := base + rng.Int64N(8000)
			switch rng.IntN(12) {
			case 0:
				buffer.truncate(off)
				clear(model[off:])
				clear(dirty[off:])
			case 1:
				runs := buffer.allRuns()
				buffer = writeBuffer{}
				checkBlockRanges(t, runs, model, dirty)
				for _, run := range runs {
					buffer.write(run.off, run.data)
				}
			default:
				p := make([]byte, 1+rng.IntN(700))
				for i := range p {
					p[i] = byte(rng.Uint32())
				}
				buffer.write(off, p)
				for i := range min(int64(len(p)), size-off) {
					model[off+i] = p[i]
					dirty[off+i] = true
				}
				buffer.truncate(size)
			}

			checkBuffer(t, &buffer, model, dirty, base)
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

// checkBuffer checks the buffer's invariants and compares it with the model.
func checkBuffer(t *testing.T, buffer *writeBuffer, model []byte, dirty []bool, base int64) {
	t.Helper()
	cost := int64(0)
	lastEnd := base
	var runs []byteRun
	buffer.forEachIn(base, int64(len(model)), func(r byteRun) { runs = append(runs, r) })
	for _, r := range runs {
		if r.off < lastEnd || len(r.data) == 0 || r.off/WindowBytes != (r.end()-1)/WindowBytes {
			t.Errorf("run [%d, %d) after %d", r.off, r.end(), lastEnd)
			return
		}

		for pos := lastEnd; pos < r.off; pos++ {
			if dirty[pos] {
				t.Errorf("byte %d was lost", pos)
				return
			}
		}
		for i, c := range r.data {
			if pos := r.off + int64(i); !dirty[pos] || model[pos] != c {
				t.Errorf("byte %d is %d, want %d (%v)", pos, c, model[pos], dirty[pos])
				return
			}
		}
		cost += int64(len(r.data)) + RunCost
		lastEnd = r.end()
	}
	if cost != buffer.cost || lastEnd != max(base, buffer.end()) {
		t.Errorf("cost %d, counted %d; end %d, found %d", buffer.cost, cost, buffer.end(), lastEnd)
	}
}

// checkBlockRanges checks that blockRangesOf returns whole blocks in order, filled with the old and the written bytes.
func checkBlockRanges(t *testing.T, runs []byteRun, model []byte, isDirty []bool) {
	t.Helper()
	var lastEnd int64
	for _, p := range blockRangesOf(runs) {
		if p.off%512 != 0 || p.size%512 != 0 || p.off < lastEnd || p.size > WindowBytes {
			t.Fatalf("piece [%d, +%d) after %d", p.off, p.size, lastEnd)
		}
		lastEnd = p.off + p.size
		old := map[int64][]byte{}
		for _, off := range p.partialOffsets() {
			old[off] = bytes.Repeat([]byte{0xee}, 512)
		}
		for i, c := range p.fill(old) {
			pos := p.off + int64(i)
			dirty := pos < int64(len(isDirty)) && isDirty[pos]
			if (dirty && c != model[pos]) || (!dirty && c != 0xee) {
				t.Fatalf("byte %d of piece [%d, +%d): %d, dirty %v", pos, p.off, p.size, c, dirty)
			}
		}
	}
}
