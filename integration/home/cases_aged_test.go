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
func (h *homeFixture) snapshotAndFragment(snapshot string, parts int) {
	h.Must(h.first.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.CreateSnapshot(ctx, "/", snapshot, false)
		return err
	}))
	h.saved["/.snapshots/"+snapshot+"/image"] = bytes.Clone(h.saved["/image"])
	h.overwriteScattered("/image", parts)
}

func (h *homeFixture) isImageDefragmented() bool {
	return mustCtl(h.first, func(_ context.Context, n *node.Node) (bool, error) {
		for _, metric := range n.Metrics() {
			if metric.Name == "dfs_defragmented_bytes_total" {
				return int(metric.Value) == len(h.saved["/image"]), nil
			}
		}
		return false, nil
	})
}

func TestDefragmentedImageReadsAsCheaplyAsNewFile(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		h.save(h.first, "/new", 4*miB)
		h.save(h.first, "/image", 4*miB)
		h.snapshotAndFragment("monday", 200)
		h.snapshotAndFragment("tuesday", 20)
		h.waitUntil("the image is defragmented", h.isImageDefragmented)

		reader := h.join(Hardware{Link: serverHardware.Link})
		h.awaitHealth()
		requestBytesFor := func(path string) int64 {
			before := linkTraffic(reader, "sent")
			reader.mustHave(path, h.saved[path])
			return linkTraffic(reader, "sent") - before
		}

		if fresh, aged := requestBytesFor("/new"), requestBytesFor("/image"); aged > fresh+4*kiB {
			h.Failf("%d bytes of requests instead of %d", aged, fresh)
		}
		h.checkSaved(reader)
	})
}

func TestDefragmentationDoesNotEvictTrash(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	Run(t, func(h *Home) {
		server := h.Add(Hardware{Capacity: 43 * miB, Link: serverHardware.Link}, nil)
		fx := &homeFixture{
			&scenario{Home: h, rng: newRandomSource(1), members: []*Machine{server}},
			server,
			map[string][]byte{},
		}
		fx.save(server, "/image", 4*miB)
		fx.snapshotAndFragment("monday", 40)
		fx.Must(server.Use(func(d Mount) error { return d.SaveFile("/film", make([]byte, 29*miB)) }))
		fx.Must(server.Use(func(d Mount) error { return d.Unlink("/film") }))

		time.Sleep(2 * time.Minute)
		if s, err := server.Status(); err != nil || s.Trash.Entries != 1 || fx.isImageDefragmented() {
			fx.Failf("rewritten: %v; the trash is %+v, %v", fx.isImageDefragmented(), s.Trash, err)
		}

		emptyTrash(server, "/")
		fx.waitUntil("the image is defragmented", fx.isImageDefragmented)
		fx.checkSaved(server)
	})
}

func TestDefragmentationKeepsTheFarState(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/image", miB)
		h.snapshotAndFragment("monday", 40)

		h.awaitHealth()
		if h.isImageDefragmented() {
			h.Failf("the image was defragmented too early for this test")
		}

		h.waitUntil("the image is defragmented", h.isImageDefragmented)
		earlier := bytes.Clone(h.saved["/image"])
		h.overwriteScattered("/image", 5)
		h.waitUntil("the far peer has all bytes", func() bool { return peerStatus(h.first, far).Far.BehindBytes == 0 })

		state := h.loseHomeSiteWithLag(false)
		h.saved[state+"/image"] = earlier
		far.SetSide(0)
		h.checkSaved(far)
	})
}
