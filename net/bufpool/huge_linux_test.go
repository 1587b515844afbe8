package bufpool

import (
	"bytes"
	"runtime"
	"testing"
	"time"
)

// Lent buffers keep their bytes through garbage collections, also beyond the limit. Unused ones are unmapped.
func TestContiguousBuffersSurviveGCUntilUnused(t *testing.T) {
	var borrowNested func(depth byte)
	borrowNested = func(depth byte) {
		want := bytes.Repeat([]byte{depth}, hugeBytes+1-int(depth))
		WithContiguous(len(want), func(b []byte) {
			copy(b, want)
			runtime.GC()
			if depth < hugeMax+2 {
				borrowNested(depth + 1)
			} else if n := hugeMapped.Load(); n != hugeMax {
				t.Errorf("%d buffers are mapped, want %d", n, hugeMax)
			}
			if !bytes.Equal(b, want) {
				t.Errorf("buffer %d has changed", depth)
			}
		})
	}
	borrowNested(0)

	for deadline := time.Now().Add(time.Minute); hugeMapped.Load() > 0; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatalf("%d unused buffers stay mapped", hugeMapped.Load())
		}
	}
}
