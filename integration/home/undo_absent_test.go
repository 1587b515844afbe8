//go:build linux

package home

import (
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// A laptop vanishes with unflushed bytes in a file, which the server then restores.
func TestAbsentWriterDoesNotBlockRestore(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.join(Hardware{Link: serverHardware.Link})
		for _, absence := range []time.Duration{0, time.Minute} {
			name := fmt.Sprint("/away for ", absence)
			h.Must(h.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("good")) }))
			time.Sleep(time.Second)
			request := admin.VersionAsk{Path: admin.Path(name), At: time.Now()}
			time.Sleep(time.Second)
			h.Must(h.first.Use(func(d Mount) error {
				return d.overwrite(name, func(f File) error { return f.WriteAt([]byte("bad"), 0) })
			}))
			// A write in the moment in which the laptop applies that change would count as a conflict with it.
			time.Sleep(time.Second)

			err := laptop.Use(func(d Mount) error {
				return d.Edit(name, func(f File) error {
					h.Must(f.WriteAt([]byte("unflushed"), 0))
					wake := laptop.Sleep(false, 0)
					time.Sleep(absence)
					result := mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.VersionsRestored, error) {
						return n.RestoreVersions(ctx, request)
					})
					h.Logf("%+v", result)
					wake()
					h.awaitHealth()
					return nil
				})
			})

			h.Logf("the close returns %v", err)
			h.first.mustHave(name, []byte("good"))
			h.first.mustHave(lostFound+name, []byte("unflushed"))
		}
	})
}
