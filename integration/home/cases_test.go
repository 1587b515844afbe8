//go:build linux

package home

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// Each of these tests runs one fixed scenario.

var serverHardware = Hardware{Capacity: 1 << 30, Link: memnet.Link{Rate: 100e6, Delay: time.Millisecond}}

func TestSyncedFileSurvivesDaemonCrash(t *testing.T) {
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		b := h.Add(serverHardware, a)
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

// The daemon ends with a change that waits for the lost voter. It must give up before the request for a recovery
// expires.
func TestStopIsPromptAfterLossOfVoter(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	for _, whenCutOff := range []string{"fail", "read", "wait"} {
		t.Run(whenCutOff, func(t *testing.T) { stopJustAfterLossOfVoter(t, whenCutOff) })
	}
}

func stopJustAfterLossOfVoter(t *testing.T, whenCutOff string) {
	Run(t, func(h *Home) {
		voter := h.Add(serverHardware, nil)
		other := h.Add(serverHardware, voter)
		other.Stop()
		other.Configure = func(c *node.Config) { c.WhenCutOff = whenCutOff }
		other.Start()
		h.Await("it serves again", other.Ready)

		h.Must(other.Use(func(d Mount) error { return d.SaveFile("/letter", nil) }))
		h.Must(voter.Use(func(d Mount) error { return d.Chmod("/letter", 0o600) })) // ends the delegation
		writeResult := make(chan error)
		go other.Use(func(d Mount) error {
			return d.Edit("/letter", func(f File) error {
				voter.SetSide(1)
				writeResult <- f.WriteAt([]byte("dear all"), 0)
				return nil
			})
		})
		h.Must(<-writeResult)

		start := time.Now()
		other.Stop()
		if time.Since(start) > stopTimeout/2 {
			h.Failf("the stop took %v", time.Since(start))
		}
	})
}

// Neither an access time nor the end of a delegation is worth the wait for an absent voter.
func TestStopIsPromptAfterVoterHasStopped(t *testing.T) {
	for name, lastCall := range map[string]func(Mount) error{
		"read":   func(d Mount) error { _, err := d.ReadFile("/letter"); return err },
		"create": func(d Mount) error { return d.Create("/empty", func(File) error { return nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(h *Home) {
				voter := h.Add(serverHardware, nil)
				other := h.Add(serverHardware, voter)
				h.Must(voter.Use(func(d Mount) error { return d.SaveFile("/letter", []byte("dear all")) }))
				h.Must(other.Use(lastCall))

				voter.SetSide(1)
				voter.Stop()
				start := time.Now()
				other.Stop()
				if time.Since(start) > 8*time.Second {
					h.Failf("the stop took %v", time.Since(start))
				}
			})
		})
	}
}

// A change returns once the other mounts have dropped their caches. Their peers may apply it later.
func TestCommandFindsNewDirectoryOfAnotherPeer(t *testing.T) {
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		others := []*Machine{h.Add(serverHardware, a), h.Add(serverHardware, a)}
		h.Await("the drive is healthy", a.Healthy)

		for i := range 40 {
			dir := fmt.Sprint("/", i)
			h.Must(a.Use(func(d Mount) error { return d.Mkdir(dir) }))
			h.Must(others[i%2].Ctl(func(ctx context.Context, n *node.Node) (err error) {
				if i%4 < 2 {
					_, err = n.SetLayout(ctx, dir, "copies=3")
				} else {
					_, err = n.Layout(ctx, dir)
				}
				return err
			}))
		}
	})
}
