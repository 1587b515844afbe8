//go:build linux

package home

import (
	"fmt"
	"testing"
	"time"

	"dfs/net/memnet"
)

var slowLaptop = Hardware{Link: memnet.Link{Rate: 10 * mbit, Delay: 5 * time.Millisecond}}

// closeFile writes a new file without an fsync.
func (c *farCase) closeFile(d Mount, path string, size int) {
	c.saved[path] = c.dice.bytes(size)
	c.Must(d.Create(path, func(f File) error { return f.WriteAt(c.saved[path], 0) }))
}

func TestClosedFilesCrossSlowLinkInAboutASecond(t *testing.T) {
	for _, size := range []int{20_000, 200_000} {
		runFarCase(t, 1, func(c *farCase) {
			laptop := c.join(slowLaptop)
			c.awaitHealth()
			c.Must(laptop.Use(func(d Mount) error {
				c.Must(d.Mkdir("/new"))
				for i := range 5_000_000 / size {
					c.closeFile(d, fmt.Sprint("/new/", i), size)
				}
				return nil
			}))
			time.Sleep(1500 * time.Millisecond)
			c.CutPower(laptop)
			c.checkSaved(c.a)
		})
	}
}
