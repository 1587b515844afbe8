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
		runWithServers(t, tc.servers, func(c *homeFixture) {
			laptop := c.join(slowLaptop)
			c.awaitHealth()

			photo := c.rng.bytes(tc.size)
			var copies sync.WaitGroup
			var copied atomic.Bool
			copyPhoto := func(i int) {
				_ = laptop.Use(func(d Mount) error { // the power cut ends it
					return d.Create(fmt.Sprint("/photos/", i), func(f File) error { return f.WriteAt(photo, 0) })
				})
				copied.Store(true)
			}

			c.Must(laptop.Use(func(d Mount) error {
				c.Must(cmp.Or(d.Mkdir("/photos"), d.Mkdir("/letters")))
				c.writeWithoutSync(d, "/letters/before", 3000)
				for i := range tc.photos {
					copies.Go(func() { copyPhoto(i) })
				}

				time.Sleep(time.Second)
				for i, size := range []int{3000, 3000, 100_000} {
					began := time.Now()
					c.writeWithoutSync(d, fmt.Sprint("/letters/", i), size)
					t.Logf("%+v: %d bytes took %v", tc, size, time.Since(began))
				}

				c.writeWithoutSync(d, "/in an old folder", 50_000)
				time.Sleep(time.Second)
				if copied.Load() {
					t.Errorf("%+v: the letters have waited for a photo", tc)
				}
				return nil
			}))

			c.CutPower(laptop)
			copies.Wait()
			c.checkSaved(c.first)
		})
	}
}
