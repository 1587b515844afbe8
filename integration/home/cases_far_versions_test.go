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

const versionBytes = 512 * kiB

// saveRepeatedly saves a file several times, alternately with a rename and a truncation.
func (h *homeFixture) saveRepeatedly(path string, times int) {
	for i := range times {
		data := h.rng.bytes(versionBytes)
		h.saved[path] = data
		h.Must(h.first.Use(func(d Mount) error {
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
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.saveRepeatedly("/paper", 1)
		h.awaitHealth()

		h.saveRepeatedly("/paper", 2)
		h.saved["/.snapshots/s/paper"] = h.saved["/paper"]
		h.Must(h.first.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.CreateSnapshot(ctx, "/", "s", false)
			return err
		}))

		h.saveRepeatedly("/paper", 8)
		h.saved["/restored"] = h.saved["/paper"]
		h.saveRepeatedly("/paper", 1)
		h.awaitHealth()

		if got, s := linkTraffic(far, "received"), peerStatus(h.first, far).Far; got > 5*versionBytes ||
			s.BehindBytes > 0 {
			h.Failf("the far peer has received %d bytes for three texts, and lacks %d", got, s.BehindBytes)
		}

		h.Must(h.first.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.RestoreTrash(ctx, admin.TrashAsk{Path: "/paper", To: "/restored"})
			return err
		}))
		h.awaitHealth()

		h.loseHomeSite()
		far.SetSide(0)
		h.checkSaved(far)
		h.awaitHealth()
	})
}

func TestVersionsWithoutFarCopyDoNotBlockPeerRemoval(t *testing.T) {
	testenv.NeedAll(t, "it plays a minute of a home")
	runWithServers(t, 2, func(h *homeFixture) {
		h.join(farHardware)
		h.saveRepeatedly("/paper", 4)
		h.awaitHealth()
		h.removePeer(admin.RemoveAsk{Peer: h.members[1].Name, Yes: true})
	})
}

// The maps go on naming a server that has left. No copy of a version takes its place, and none is missing.
func TestFsckExpectsNoFarCopyOfVersions(t *testing.T) {
	testenv.NeedAll(t, "it plays a minute of a home")
	runWithServers(t, 2, func(h *homeFixture) {
		h.join(farHardware)
		h.saveRepeatedly("/paper", 4)
		h.awaitHealth()

		h.leaveCluster(h.members[1])
		h.awaitHealth()
		if report := h.fsck(); report.Bad > 0 || len(report.Damaged) > 0 {
			h.Failf("all is well, but fsck finds %+v", report)
		}
	})
}
