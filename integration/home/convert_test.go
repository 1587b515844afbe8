//go:build linux

package home

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// Only the links take time here, so the share of their rate does not depend on the machine.
func TestConversionFillsTheLink(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		h.Add(serverHardware, a)
		c := h.Add(serverHardware, a)
		h.Await("the drive is healthy", a.Healthy)

		film := make([]byte, 48<<20)
		rand.NewChaCha8([32]byte{}).Read(film)
		h.Must(a.Use(func(d Mount) error { return d.SaveFile("/film", film) }))
		time.Sleep(10 * time.Second)

		start := time.Now()
		h.Must(a.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, "/", "ec=2+1")
			h.Must(err)
			progress, err := n.ConvertLayout(ctx, "/")
			for ; err == nil && progress.Running; progress, err = n.Conversion(ctx, "/") {
				time.Sleep(10 * time.Millisecond)
			}
			share := float64(progress.Bytes*8) / time.Since(start).Seconds() / float64(serverHardware.Link.Rate)
			t.Logf("%.2f of the link", share)
			if progress.Bytes != int64(len(film)) || share < 0.8 {
				h.Failf("%+v", progress)
			}
			return err
		}))

		c.Stop()
		h.Must(a.Use(func(d Mount) error {
			got, err := d.ReadFile("/film")
			if err == nil && !bytes.Equal(got, film) {
				h.Failf("the film has other bytes")
			}
			return err
		}))
	})
}
