//go:build linux

package home

import (
	"bytes"
	"context"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// snapshotAndFragment takes a snapshot, and overwrites parts of /image.
func (c *homeFixture) snapshotAndFragment(snapshot string, parts int) {
	c.Must(c.first.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/", snapshot, false)
		return err
	}))
	c.saved["/.snapshots/"+snapshot+"/image"] = bytes.Clone(c.saved["/image"])
	c.overwriteScattered("/image", parts)
}

func (c *homeFixture) isImageDefragmented() bool {
	return mustCtl(c.first, func(_ context.Context, n *node.Node) (bool, error) {
		for _, metric := range n.Metrics() {
			if metric.Name == "dfs_defragmented_bytes_total" {
				return int(metric.Value) == len(c.saved["/image"]), nil
			}
		}
		return false, nil
	})
}

func TestDefragmentedImageReadsAsCheaplyAsNewFile(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		c.save(c.first, "/new", 4*miB)
		c.save(c.first, "/image", 4*miB)
		c.snapshotAndFragment("monday", 200)
		c.snapshotAndFragment("tuesday", 20)
		c.waitUntil("the image is defragmented", c.isImageDefragmented)

		reader := c.join(Hardware{Link: serverHardware.Link})
		c.awaitHealth()
		requests := func(path string) int64 {
			before := linkTraffic(reader, "sent")
			reader.mustHave(path, c.saved[path])
			return linkTraffic(reader, "sent") - before
		}

		if fresh, aged := requests("/new"), requests("/image"); aged > fresh+4*kiB {
			c.Failf("%d bytes of requests instead of %d", aged, fresh)
		}
		c.checkSaved(reader)
	})
}

func TestDefragmentationDoesNotEvictTrash(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	Run(t, func(h *Home) {
		a := h.Add(Hardware{Capacity: 43 * miB, Link: serverHardware.Link}, nil)
		c := &homeFixture{&scenario{Home: h, rng: newRandomSource(1), members: []*Machine{a}}, a, map[string][]byte{}}
		c.save(a, "/image", 4*miB)
		c.snapshotAndFragment("monday", 40)
		c.Must(a.Use(func(d Mount) error { return d.SaveFile("/film", make([]byte, 29*miB)) }))
		c.Must(a.Use(func(d Mount) error { return d.Unlink("/film") }))

		time.Sleep(2 * time.Minute)
		if s, err := a.Status(); err != nil || s.Trash.Entries != 1 || c.isImageDefragmented() {
			c.Failf("rewritten: %v; the trash is %+v, %v", c.isImageDefragmented(), s.Trash, err)
		}

		emptyTrash(a, "/")
		c.waitUntil("the image is defragmented", c.isImageDefragmented)
		c.checkSaved(a)
	})
}

func TestDefragmentationKeepsTheFarState(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(c *homeFixture) {
		far := c.join(farHardware)
		c.save(c.first, "/image", miB)
		c.snapshotAndFragment("monday", 40)

		c.awaitHealth()
		if c.isImageDefragmented() {
			c.Failf("the image was defragmented too early for this test")
		}

		c.waitUntil("the image is defragmented", c.isImageDefragmented)
		earlier := bytes.Clone(c.saved["/image"])
		c.overwriteScattered("/image", 5)
		c.waitUntil("the far peer has all bytes", func() bool { return peerStatus(c.first, far).Far.BehindBytes == 0 })

		state := c.loseHomeSiteWithLag(false)
		c.saved[state+"/image"] = earlier
		far.Move(0)
		c.checkSaved(far)
	})
}
