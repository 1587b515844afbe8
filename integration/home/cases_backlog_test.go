//go:build linux

package home

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/net/testenv"
)

// Letters are closed just before and during a copy of photos. All reach the server before the first photo does.
func TestSmallSavesOvertakeLargeFiles(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	for _, tc := range []struct{ servers, photos, size int }{{1, 1, 10 * miB}, {1, 9, 4 * miB}, {2, 2, 10 * miB}} {
		runWithServers(t, tc.servers, func(h *homeFixture) {
			laptop := h.join(slowLaptop)
			h.awaitHealth()

			photo := h.rng.bytes(tc.size)
			var copies sync.WaitGroup
			var copied atomic.Bool
			copyPhoto := func(i int) {
				_ = laptop.Use(func(d Mount) error { // the power cut ends it
					return d.Create(fmt.Sprint("/photos/", i), func(f File) error { return f.WriteAt(photo, 0) })
				})
				copied.Store(true)
			}

			h.Must(laptop.Use(func(d Mount) error {
				h.Must(cmp.Or(d.Mkdir("/photos"), d.Mkdir("/letters")))
				h.writeWithoutSync(d, "/letters/before", 3000)
				for i := range tc.photos {
					copies.Go(func() { copyPhoto(i) })
				}

				time.Sleep(time.Second)
				for i, size := range []int{3000, 3000, 100_000} {
					start := time.Now()
					h.writeWithoutSync(d, fmt.Sprint("/letters/", i), size)
					t.Logf("%+v: %d bytes took %v", tc, size, time.Since(start))
				}

				h.writeWithoutSync(d, "/in an old folder", 50_000)
				time.Sleep(time.Second)
				if copied.Load() {
					t.Errorf("%+v: the letters have waited for a photo", tc)
				}
				return nil
			}))

			h.CutPower(laptop)
			copies.Wait()
			h.checkSaved(h.first)
		})
	}
}
