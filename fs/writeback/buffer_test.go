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
		r := rand.New(rand.NewPCG(seed, 1))
		const size = WindowBytes + 4096 // across a window's border
		base := int64(WindowBytes - 4096)
		var d writeBuffer
		model, is := make([]byte, size), make([]bool, size)

		for step := range 300 {
			off := base + r.Int64N(8000)
			switch r.IntN(12) {
			case 0:
				d.truncate(off)
				clear(model[off:])
				clear(is[off:])
			case 1:
				runs := d.allRuns()
				d = writeBuffer{}
				checkPieces(t, runs, model, is)
				for _, x := range runs {
					d.write(x.off, x.data)
				}
			default:
				p := make([]byte, 1+r.IntN(700))
				for i := range p {
					p[i] = byte(r.Uint32())
				}
				d.write(off, p)
				for i := range min(int64(len(p)), size-off) {
					model[off+i] = p[i]
					is[off+i] = true
				}
				d.truncate(size)
			}

			checkBuffer(t, &d, model, is, base)
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
		}
	}
}

// checkBuffer checks the buffer's invariants and compares it with the model.
func checkBuffer(t *testing.T, d *writeBuffer, model []byte, is []bool, base int64) {
	t.Helper()
	cost := int64(0)
	last := base
	var runs []byteRun
	d.forEachIn(base, int64(len(model)), func(r byteRun) { runs = append(runs, r) })
	for _, r := range runs {
		if r.off < last || len(r.data) == 0 || r.off/WindowBytes != (r.end()-1)/WindowBytes {
			t.Errorf("run [%d, %d) after %d", r.off, r.end(), last)
			return
		}

		for at := last; at < r.off; at++ {
			if is[at] {
				t.Errorf("byte %d was lost", at)
				return
			}
		}
		for i, c := range r.data {
			if at := r.off + int64(i); !is[at] || model[at] != c {
				t.Errorf("byte %d is %d, want %d (%v)", at, c, model[at], is[at])
				return
			}
		}
		cost += int64(len(r.data)) + RunCost
		last = r.end()
	}
	if cost != d.cost || last != max(base, d.end()) {
		t.Errorf("cost %d, counted %d; end %d, found %d", d.cost, cost, d.end(), last)
	}
}

// checkPieces checks that cutIntoPieces returns whole blocks in order, filled with the old and the written bytes.
func checkPieces(t *testing.T, runs []byteRun, model []byte, is []bool) {
	t.Helper()
	var last int64
	for _, p := range cutIntoPieces(runs) {
		if p.off%512 != 0 || p.size%512 != 0 || p.off < last || p.size > WindowBytes {
			t.Fatalf("piece [%d, +%d) after %d", p.off, p.size, last)
		}
		last = p.off + p.size
		old := map[int64][]byte{}
		for _, off := range p.partialOffsets() {
			old[off] = bytes.Repeat([]byte{0xee}, 512)
		}
		for i, c := range p.fill(old) {
			at := p.off + int64(i)
			dirty := at < int64(len(is)) && is[at]
			if (dirty && c != model[at]) || (!dirty && c != 0xee) {
				t.Fatalf("byte %d of piece [%d, +%d): %d, dirty %v", at, p.off, p.size, c, dirty)
			}
		}
	}
}
