//go:build linux

package home

import (
	"cmp"
	"context"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const pinnedRestDelay = 15 * time.Second

// joinWithPins adds a laptop that has pinned the whole drive.
func (c *homeFixture) joinWithPins() *Machine {
	link := serverHardware.Link
	link.Rate = 1e6
	laptop := c.join(Hardware{Link: link})

	laptop.Stop()
	laptop.Configure = func(cfg *node.Config) {
		cfg.WhenCutOff = "read"
		cfg.Cache = 64 << 20
		cfg.RestAfter = pinnedRestDelay
	}
	laptop.Start()
	c.awaitHealth()

	c.Must(laptop.Ctl(func(ctx context.Context, n *node.Node) error {
		return errorOf(n.Pin(ctx, admin.PinAsk{Do: admin.PinAdd, Path: "/"}))
	}))
	return laptop
}

func errorOf[T any](_ T, err error) error { return err }

// leaveReservedFile leaves a closed file that the server has reserved.
func (c *homeFixture) leaveReservedFile(dir string) {
	c.Must(c.first.Use(func(d Mount) error { return d.Mkdir(dir) }))
	c.save(c.first, dir+"/db", 10)
	c.Must(c.first.Use(func(d Mount) error { return lockBriefly(d, dir+"/db") }))
	c.save(c.first, dir+".next", 10) // a resting peer learns of a commit with the next entry
	time.Sleep(200 * time.Millisecond)
	c.requireLockCount("just closed", 1)
}

func TestStoppedServerLeavesNoReservation(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.joinWithPins()
		for _, idle := range []time.Duration{0, 2 * pinnedRestDelay} {
			dir := "/" + idle.String()
			time.Sleep(idle)
			c.leaveReservedFile(dir)

			c.first.Stop()
			time.Sleep(20 * time.Second)
			c.Must(laptop.Use(func(d Mount) error { return d.Open(dir+"/db", File.LockShared) }))
			c.checkSaved(laptop)

			time.Sleep(20 * time.Second)
			err := laptop.Ctl(func(ctx context.Context, n *node.Node) error { return errorOf(n.Sizes(ctx, dir, 1)) })
			if fault.KindOf(err) != fault.ReadOnly { // it decides the exit code
				t.Errorf("du on a read-only laptop: %v", err)
			}

			c.first.Start()
			c.awaitHealth()
		}
	})
}

// Nobody can end the delegations and reservations of a dead server, so commands must not wait for that.
func TestAdminQueriesReturnPromptlyWhileCutOff(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		laptop := c.joinWithPins()
		time.Sleep(2 * pinnedRestDelay) // a resting mount does not count as cut off
		c.leaveReservedFile("/d")
		c.first.Crash()
		time.Sleep(time.Minute)

		c.Must(laptop.Ctl(func(ctx context.Context, n *node.Node) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			began := time.Now()
			ended := func(command string, err error) {
				t.Logf("%s: %v", command, err)
				if time.Since(began) >= time.Second {
					t.Errorf("%s has waited for %v", command, time.Since(began))
				}
				began = time.Now()
			}

			all, err := n.Locks(ctx, "")
			ended("lock list", err)
			if len(all.Files) != 1 {
				t.Errorf("locked files: %+v", all)
			}

			ended("lock list PATH", errorOf(n.Locks(ctx, "/d/db")))
			ended("stat", errorOf(n.Stat(ctx, "/d/db")))
			ended("where", errorOf(n.Where(ctx, "/d/db")))
			ended("lsof", errorOf(n.Users(ctx, "/d/db")))
			ended("layout", errorOf(n.Layout(ctx, "/d")))
			ended("quota", errorOf(n.Quotas(ctx, "/d")))
			ended("fsck", errorOf(n.Fsck(ctx, "/d", true)))
			ended("du", errorOf(n.Sizes(ctx, "/d", 1)))
			ended("trash list", errorOf(n.ListTrash(ctx, admin.TrashAsk{Path: "/d"})))

			if ok, err := n.Durable(ctx, "/d"); ok || err != nil {
				t.Errorf("wait durable does not wait for the server: %v, %v", ok, err)
			}
			return cmp.Or(err, ctx.Err())
		}))
		c.first.Start()
	})
}
