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
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.join(Hardware{Link: serverHardware.Link})
		for _, away := range []time.Duration{0, time.Minute} {
			name := fmt.Sprint("/away for ", away)
			c.Must(c.first.Use(func(d Mount) error { return d.SaveFile(name, []byte("good")) }))
			time.Sleep(time.Second)
			undo := admin.VersionAsk{Path: admin.Path(name), At: time.Now()}
			time.Sleep(time.Second)
			c.Must(c.first.Use(func(d Mount) error {
				return d.overwrite(name, func(f File) error { return f.WriteAt([]byte("bad"), 0) })
			}))
			// A write in the moment in which the laptop applies that change would count as a conflict with it.
			time.Sleep(time.Second)

			err := laptop.Use(func(d Mount) error {
				return d.Edit(name, func(f File) error {
					c.Must(f.WriteAt([]byte("unflushed"), 0))
					wake := laptop.Sleep(false, 0)
					time.Sleep(away)
					done := mustCtl(c.first, func(ctx context.Context, n *node.Node) (admin.VersionsRestored, error) {
						return n.RestoreVersions(ctx, undo)
					})
					c.Logf("%+v", done)
					wake()
					c.awaitHealth()
					return nil
				})
			})

			c.Logf("the close returns %v", err)
			c.first.mustHave(name, []byte("good"))
			c.first.mustHave(lostFound+name, []byte("unflushed"))
		}
	})
}
