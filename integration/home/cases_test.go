//go:build linux

package home

import (
	"bytes"
	"testing"
	"time"

	"dfs/net/memnet"
)

// These tests tell one fixed story each.

var server = Hardware{Capacity: 1 << 30, Link: memnet.Link{Rate: 100e6, Delay: time.Millisecond}}

func TestFileOutlivesCrash(t *testing.T) {
	Run(t, func(h *Home) {
		a := h.Add(server, nil)
		b := h.Add(server, a)
		letter := bytes.Repeat([]byte("dear all "), 50_000)
		h.Must(a.Use(func(d Mount) error { return d.SaveFile("/letter", letter) }))
		a.Crash()
		a.Start()
		h.Await("the drive is healthy", b.Healthy)
		h.Must(b.Use(func(d Mount) error {
			got, err := d.ReadFile("/letter")
			if err == nil && !bytes.Equal(got, letter) {
				h.Failf("b reads %d other bytes", len(got))
			}
			return err
		}))
	})
}
