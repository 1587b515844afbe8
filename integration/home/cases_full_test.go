//go:build linux

package home

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// writeUntilFull writes /film until a write fails.
func writeUntilFull(m *Machine) {
	m.home.Must(m.Use(func(d Mount) error {
		return d.Create("/film", func(f File) error {
			for off, part := 0, make([]byte, miB); ; off += miB {
				if err := f.WriteAt(part, off); errors.Is(err, fault.NoSpace) {
					return nil // and the close must find room for all accepted bytes
				} else if err != nil {
					return err
				}
			}
		})
	}))
}

// leavePendingPages leaves a closed file whose mapped pages wait for room.
func leavePendingPages(m *Machine, path string, pages []byte) {
	err := m.Use(func(d Mount) error {
		return d.Create(path, func(f File) error {
			_, err := d.enterKernel().fs.WriteMapped(d.ctx, f.handle, 0, pages, false)
			m.home.Must(err)
			return nil
		})
	})
	if !errors.Is(err, fault.NoSpace) {
		m.home.Failf("the close of %s gave %v", path, err)
	}
}

func lostWrites(m *Machine) (paths []string) {
	eventLog := mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Events, error) { return n.Events(ctx, 0) })
	for _, e := range eventLog.Events {
		if e.Kind == admin.WritesLost && e.With["file"] != "" {
			paths = append(paths, e.With["file"])
		}
	}
	return paths
}

func TestAcceptedWritesWaitForFreeSpace(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		server := h.Add(Hardware{Capacity: 30 * miB, Link: serverHardware.Link}, nil)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, server)
		pages := bytes.Repeat([]byte("ab"), miB)

		writeUntilFull(laptop)
		leavePendingPages(laptop, "/notes", pages)
		time.Sleep(5 * time.Minute)

		for m, want := range map[*Machine]string{laptop: "writes to a file", server: laptop.Name + " has writes"} {
			s, err := m.Status()
			if err != nil || s.Cluster.Health != admin.Degraded || !strings.Contains(s.Cluster.Reason, want) {
				h.Failf("%s is %s: %s (%v)", m, s.Cluster.Health, s.Cluster.Reason, err)
			}
		}
		if s, _ := laptop.Status(); !slices.Equal(s.StuckFiles, []admin.Path{"/notes"}) {
			h.Failf("the status names %q", s.StuckFiles)
		}

		h.Must(server.Use(func(d Mount) error { return d.Unlink("/film") }))
		h.Await("the trash has given way", laptop.Healthy)
		h.Must(server.Use(func(d Mount) error {
			if got, err := d.ReadFile("/notes"); !bytes.Equal(got, pages) {
				return fmt.Errorf("%d bytes have arrived (%v)", len(got), err)
			}
			return nil
		}))

		laptop.Stop()
		laptop.Start()
		h.Await("it is back", laptop.Ready)
		if lost := lostWrites(laptop); len(lost) > 0 {
			h.Failf("a false alarm for %q", lost)
		}
	})
}

func TestWritesLostAtStopOrCrashAreReported(t *testing.T) {
	Run(t, func(h *Home) {
		m := h.Add(Hardware{Capacity: 30 * miB, Link: serverHardware.Link}, nil)
		writeUntilFull(m)
		m.SurvivalChance = 0
		cutPower := func() { h.CutPower(m) }
		var want []string

		for i, endDaemon := range []func(){m.Stop, m.Crash, cutPower} {
			path := fmt.Sprint("/notes", i)
			leavePendingPages(m, path, make([]byte, 2*miB))
			time.Sleep(2 * time.Second)
			endDaemon()
			m.Start()
			h.Await("it is back", m.Ready)
			time.Sleep(2 * time.Second) // the earlier events return from the log
			want = append(want, path)
			if lost := slices.Sorted(slices.Values(lostWrites(m))); !slices.Equal(lost, want) {
				h.Failf("events name %q, want %q", lost, want)
			}
		}
	})
}

func TestAbsentServerIsNotReportedAsFullDrive(t *testing.T) {
	Run(t, func(h *Home) {
		laptop := h.Add(Hardware{Link: serverHardware.Link},
			h.Add(Hardware{Capacity: 30 * miB, Link: serverHardware.Link}, nil))
		err := laptop.Use(func(d Mount) error {
			return d.Create("/notes", func(f File) error {
				laptop.SetSide(1)
				return f.WriteAt(make([]byte, 100*kiB), 0)
			})
		})
		if err == nil || errors.Is(err, fault.NoSpace) {
			h.Failf("a save without the server gave %v", err)
		}
		laptop.SetSide(0)
		h.Await("it is back", laptop.Healthy)
	})
}

func TestLostWritesOfARemovedFileKeepItsPath(t *testing.T) {
	Run(t, func(h *Home) {
		server := h.Add(Hardware{Capacity: 30 * miB, Link: serverHardware.Link}, nil)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, server)
		writeUntilFull(server)
		leavePendingPages(laptop, "/notes", make([]byte, 2*miB))

		laptop.Stop()
		h.Must(server.Use(func(d Mount) error { return d.Unlink("/notes") }))
		laptop.Start()
		h.Await("it is back", laptop.Ready)
		if lost := lostWrites(laptop); !slices.Equal(lost, []string{"/notes"}) {
			h.Failf("events name %q", lost)
		}
	})
}
