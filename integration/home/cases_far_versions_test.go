//go:build linux

package home

import (
	"cmp"
	"context"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

const paperSize = 512 * kiB

// saveOver saves a file again and again, by turns with a rename and a truncation.
func (c *homeFixture) saveOver(path string, times int) {
	for i := range times {
		data := c.rng.bytes(paperSize)
		c.saved[path] = data
		c.Must(c.first.Use(func(d Mount) error {
			if i%2 == 0 {
				return cmp.Or(d.SaveFile(path+".new", data), d.Rename(path+".new", path, 0))
			}
			return d.overwrite(path, func(f File) error { return f.WriteAt(data, 0) })
		}))
		time.Sleep(time.Second)
	}
}

func TestVersionsAreNotCopiedToFarPeer(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.saveOver("/paper", 1)
		c.awaitHealth()

		c.saveOver("/paper", 2)
		c.saved["/.snapshots/s/paper"] = c.saved["/paper"]
		c.Must(c.first.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateSnapshot(ctx, "/", "s", false)
			return err
		}))

		c.saveOver("/paper", 8)
		c.saved["/restored"] = c.saved["/paper"]
		c.saveOver("/paper", 1)
		c.awaitHealth()

		if got, s := linkTraffic(far, "received"), peerStatus(c.first, far).Far; got > 5*paperSize ||
			s.BehindBytes > 0 {
			c.Failf("the far peer has received %d bytes for three texts, and lacks %d", got, s.BehindBytes)
		}

		c.Must(c.first.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: "/paper", To: "/restored"})
			return err
		}))
		c.awaitHealth()

		c.loseHomeSite()
		far.Move(0)
		c.checkSaved(far)
		c.awaitHealth()
	})
}

func TestVersionsWithoutFarCopyDoNotBlockPeerRemoval(t *testing.T) {
	testenv.NeedAll(t, "it plays a minute of a home")
	runWithServers(t, 2, func(c *homeFixture) {
		c.join(farHardware)
		c.saveOver("/paper", 4)
		c.awaitHealth()
		c.removePeer(admin.RemoveAsk{Peer: c.members[1].Name, Yes: true})
	})
}

// The maps go on naming a server that has left. No copy of a version takes its place, and none is missing.
func TestFsckExpectsNoFarCopyOfVersions(t *testing.T) {
	testenv.NeedAll(t, "it plays a minute of a home")
	runWithServers(t, 2, func(c *homeFixture) {
		c.join(farHardware)
		c.saveOver("/paper", 4)
		c.awaitHealth()

		c.leaveCluster(c.members[1])
		c.awaitHealth()
		if found := c.fsck(); found.Bad > 0 || len(found.Damaged) > 0 {
			c.Failf("all is well, but fsck finds %+v", found)
		}
	})
}
