//go:build linux

package home

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// The kernel keeps the pages of a file at each moment while the time of the first read travels to the other mounts.
func TestAccessTimeUpdateKeepsCachedPages(t *testing.T) {
	runWithServers(t, 2, func(h *homeFixture) {
		reader := h.members[1]
		h.Must(reader.Use(func(d Mount) error { return d.Mkdir("/delegated") }))
		for _, path := range []string{"/delegated/f", "/f"} {
			h.save(reader, path, 5*kiB)
			time.Sleep(time.Second)
			h.checkSaved(reader)

			dropped := 0
			for range 1000 {
				time.Sleep(time.Millisecond / 2)
				h.Must(reader.Use(func(d Mount) error {
					return d.withInode(path, func(ino meta.Ino) error {
						o, err := d.enterKernel().fs.Open(d.ctx, ino, vfs.OpenMode{Read: true})
						d.enterKernel().fs.Release(o.Handle)
						if !o.KeepCache {
							dropped++
						}
						return err
					})
				}))
			}

			if dropped > 0 {
				t.Errorf("%d opens have dropped the pages of %s", dropped, path)
			}
		}
	})
}
