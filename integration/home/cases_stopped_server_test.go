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
func (h *homeFixture) joinWithPins() *Machine {
	link := serverHardware.Link
	link.Rate = 1e6
	laptop := h.join(Hardware{Link: link})

	laptop.Stop()
	laptop.Configure = func(cfg *node.Config) {
		cfg.WhenCutOff = "read"
		cfg.Cache = 64 << 20
		cfg.RestAfter = pinnedRestDelay
	}
	laptop.Start()
	h.awaitHealth()

	h.Must(laptop.Ctl(func(ctx context.Context, n *node.Node) error {
		return errorOf(n.Pin(ctx, admin.PinAsk{Do: admin.PinAdd, Path: "/"}))
	}))
	return laptop
}

func errorOf[T any](_ T, err error) error { return err }

// leaveReservedFile leaves a closed file that the server has reserved.
func (h *homeFixture) leaveReservedFile(dir string) {
	h.Must(h.first.Use(func(d Mount) error { return d.Mkdir(dir) }))
	h.save(h.first, dir+"/db", 10)
	h.Must(h.first.Use(func(d Mount) error { return lockBriefly(d, dir+"/db") }))
	h.save(h.first, dir+".next", 10) // a resting peer learns of a commit with the next entry
	time.Sleep(200 * time.Millisecond)
	h.requireLockCount("just closed", 1)
}

func TestStoppedServerLeavesNoReservation(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.joinWithPins()
		for _, idle := range []time.Duration{0, 2 * pinnedRestDelay} {
			dir := "/" + idle.String()
			time.Sleep(idle)
			h.leaveReservedFile(dir)

			h.first.Stop()
			time.Sleep(20 * time.Second)
			h.Must(laptop.Use(func(d Mount) error { return d.Open(dir+"/db", File.LockShared) }))
			h.checkSaved(laptop)

			time.Sleep(20 * time.Second)
			err := laptop.Ctl(func(ctx context.Context, n *node.Node) error { return errorOf(n.Sizes(ctx, dir, 1)) })
			if fault.KindOf(err) != fault.ReadOnly { // it decides the exit code
				t.Errorf("du on a read-only laptop: %v", err)
			}

			h.first.Start()
			h.awaitHealth()
		}
	})
}

// Nobody can end the delegations and reservations of a dead server, so commands must not wait for that.
func TestAdminQueriesReturnPromptlyWhileCutOff(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		laptop := h.joinWithPins()
		time.Sleep(2 * pinnedRestDelay) // a resting mount does not count as cut off
		h.leaveReservedFile("/d")
		h.first.Crash()
		time.Sleep(time.Minute)

		h.Must(laptop.Ctl(func(ctx context.Context, n *node.Node) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			start := time.Now()
			expectPrompt := func(command string, err error) {
				t.Logf("%s: %v", command, err)
				if time.Since(start) >= time.Second {
					t.Errorf("%s has waited for %v", command, time.Since(start))
				}
				start = time.Now()
			}

			locks, err := n.Locks(ctx, "")
			expectPrompt("lock list", err)
			if len(locks.Files) != 1 {
				t.Errorf("locked files: %+v", locks)
			}

			expectPrompt("lock list PATH", errorOf(n.Locks(ctx, "/d/db")))
			expectPrompt("stat", errorOf(n.Stat(ctx, "/d/db")))
			expectPrompt("where", errorOf(n.Where(ctx, "/d/db")))
			expectPrompt("lsof", errorOf(n.Users(ctx, "/d/db")))
			expectPrompt("layout", errorOf(n.Layout(ctx, "/d")))
			expectPrompt("quota", errorOf(n.Quotas(ctx, "/d")))
			expectPrompt("fsck", errorOf(n.Fsck(ctx, "/d", true)))
			expectPrompt("du", errorOf(n.Sizes(ctx, "/d", 1)))
			expectPrompt("trash list", errorOf(n.ListTrash(ctx, admin.TrashAsk{Path: "/d"})))

			if ok, err := n.Durable(ctx, "/d"); ok || err != nil {
				t.Errorf("wait durable does not wait for the server: %v, %v", ok, err)
			}
			return cmp.Or(err, ctx.Err())
		}))
		h.first.Start()
	})
}
