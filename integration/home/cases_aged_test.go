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

// age takes a snapshot, and overwrites parts of /image.
func (c *farCase) age(snapshot string, parts int) {
	c.Must(c.a.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/", snapshot, false)
		return err
	}))
	c.saved["/.snapshots/"+snapshot+"/image"] = bytes.Clone(c.saved["/image"])
	c.scatter("/image", parts)
}

func (c *farCase) rewrittenOnce() bool {
	return ask(c.a, func(_ context.Context, n *node.Node) (bool, error) {
		for _, metric := range n.Metrics() {
			if metric.Name == "dfs_defragmented_bytes_total" {
				return int(metric.Value) == len(c.saved["/image"]), nil
			}
		}
		return false, nil
	})
}

func TestAnAgedImageIsReadLikeANewOne(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		c.save(c.a, "/new", 4*miB)
		c.save(c.a, "/image", 4*miB)
		c.age("monday", 200)
		c.age("tuesday", 20)
		c.until("the image is defragmented", c.rewrittenOnce)

		reader := c.join(Hardware{Link: server.Link})
		c.awaitHealth()
		requests := func(path string) int64 {
			before := traffic(reader, "sent")
			reader.mustHave(path, c.saved[path])
			return traffic(reader, "sent") - before
		}

		if fresh, aged := requests("/new"), requests("/image"); aged > fresh+4*kiB {
			c.Failf("%d bytes of requests instead of %d", aged, fresh)
		}
		c.checkSaved(reader)
	})
}

func TestDefragmentationPushesNothingOut(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	Run(t, func(h *Home) {
		a := h.Add(Hardware{Capacity: 43 * miB, Link: server.Link}, nil)
		c := &farCase{&story{Home: h, dice: newDice(1), members: []*Machine{a}}, a, map[string][]byte{}}
		c.save(a, "/image", 4*miB)
		c.age("monday", 40)
		c.Must(a.Use(func(d Mount) error { return d.SaveFile("/film", make([]byte, 29*miB)) }))
		c.Must(a.Use(func(d Mount) error { return d.Unlink("/film") }))

		time.Sleep(2 * time.Minute)
		if s, err := a.Status(); err != nil || s.Trash.Entries != 1 || c.rewrittenOnce() {
			c.Failf("rewritten: %v; the trash is %+v, %v", c.rewrittenOnce(), s.Trash, err)
		}

		emptyTrash(a, "/")
		c.until("the image is defragmented", c.rewrittenOnce)
		c.checkSaved(a)
	})
}

func TestDefragmentationKeepsTheFarState(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runFarCase(t, 1, func(c *farCase) {
		far := c.join(farAway)
		c.save(c.a, "/image", miB)
		c.age("monday", 40)

		c.awaitHealth()
		if c.rewrittenOnce() {
			c.Failf("the image was defragmented too early for this test")
		}

		c.until("the image is defragmented", c.rewrittenOnce)
		earlier := bytes.Clone(c.saved["/image"])
		c.scatter("/image", 5)
		c.until("the far peer has all bytes", func() bool { return peerStatus(c.a, far).Far.BehindBytes == 0 })

		state := c.burnLosing(false)
		c.saved[state+"/image"] = earlier
		far.Move(0)
		c.checkSaved(far)
	})
}
