//go:build linux

package home

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// extraDiskServer is a server whose blocks are on its extra disk.
var extraDiskServer = Hardware{Capacity: 1, Disk: 1 << 30, Link: serverHardware.Link}

func mustStatus(m *Machine) admin.Status {
	s, err := m.Status()
	m.home.Must(err)
	return s
}

func awaitAllHealthy(h *Home) {
	for _, m := range h.machines {
		h.Await(m.Name+" is healthy", m.Healthy)
	}
}

// The leader's disk stalls, and later that of a follower. Programs on the other machines go on.
func TestStalledDiskIsAvoided(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	const maxWait = 2 * time.Second
	Run(t, func(h *Home) {
		first := h.Add(serverHardware, nil)
		servers := []*Machine{first, h.Add(serverHardware, first), h.Add(serverHardware, first)}
		saved := new(savedFiles)
		h.Await("all vote", func() error {
			if slices.ContainsFunc(mustStatus(first).Peers, func(p admin.PeerStatus) bool { return !p.Voter }) {
				return errors.New("a peer has no vote")
			}
			return nil
		})

		for _, isLeader := range []bool{true, false} {
			awaitAllHealthy(h)
			i := slices.IndexFunc(servers, func(m *Machine) bool {
				s := mustStatus(m)
				return isLeader == (s.Cluster.Leader == s.Self.ID)
			})
			stalled := servers[i]
			others := slices.Delete(slices.Clone(servers), i, i+1)
			saved.save(stalled, 100*kiB)

			resumeDisk := stalled.SystemDisk().Hang()
			defer resumeDisk()
			for n := range 8 {
				start := time.Now()
				saved.save(others[n%2], 100*kiB)
				if time.Since(start) > maxWait {
					h.Failf("a program has waited for %v", time.Since(start))
				}
			}

			for _, m := range servers {
				h.Await(m.Name+" reports the disk", func() error {
					c := mustStatus(m).Cluster
					if c.Health == admin.Healthy || !strings.Contains(c.Reason, datadir.NoAnswer) ||
						c.Leader == "" || c.Leader == mustStatus(stalled).Self.ID {
						return fmt.Errorf("%+v", c)
					}
					return nil
				})
			}
			h.Must(checkFilesReadable(others[0], saved.list()))

			resumeDisk()
			awaitAllHealthy(h)
			h.Must(checkFilesReadable(stalled, saved.list()))
			saved.save(stalled, 100*kiB)
		}
	})
}

// Writes go on when a disk hangs, and the disk is used again once it answers.
func TestHangingExtraDiskIsAvoidedThenReused(t *testing.T) {
	testenv.NeedAll(t, "lets minutes pass")
	Run(t, func(h *Home) {
		a := h.Add(Hardware{Capacity: roomyCapacity, Disk: 1 << 30, Link: serverHardware.Link}, nil)
		b := h.Add(serverHardware, a)
		saved := new(savedFiles)
		diskState := func() string { return mustStatus(a).Self.Disks[1].State }
		saved.save(a, 100*kiB, 100*kiB, 100*kiB)

		resumeDisk := a.ExtraDisk().Hang()
		defer resumeDisk()
		h.Await("the disk is out of use", func() error {
			saved.save(a, 100*kiB)
			if diskState() == admin.DiskOK {
				return errors.New("it is in use")
			}
			return nil
		})

		saved.save(a, 100*kiB, 100*kiB)
		if a.Healthy() == nil {
			h.Failf("the status hides the disk")
		}
		h.Must(checkFilesReadable(b, saved.list()))

		resumeDisk()
		awaitAllHealthy(h)
		if diskState() != admin.DiskOK {
			h.Failf("the disk is %s", diskState())
		}

		report := mustCtl(a, func(ctx context.Context, n *node.Node) (admin.Fsck, error) {
			return n.Fsck(ctx, "/", false)
		})
		if report.Bad > 0 || len(report.Damaged) > 0 {
			h.Failf("fsck finds %+v", report)
		}
	})
}

// sleepingDisk counts requests, and needs ten seconds to spin up.
type sleepingDisk struct {
	spinUp                  sync.Once
	readyAt                 time.Time
	requests, read, written atomic.Int64
}

func (d *sleepingDisk) serveRequest(c disk.Syscall) error {
	d.spinUp.Do(func() { d.readyAt = time.Now().Add(10 * time.Second) })
	d.requests.Add(1)
	if c.Op == disk.OpRead {
		d.read.Add(c.N)
	} else {
		d.written.Add(c.N)
	}
	time.Sleep(time.Until(d.readyAt))
	return nil
}

// The extra disks of both servers get no request while a laptop comes and goes. Then programs wake them, and get
// their bytes and all copies.
func TestIdleExtraDisksSleepAndWakeWithoutErrors(t *testing.T) {
	testenv.NeedAll(t, "lets minutes pass")
	Run(t, func(h *Home) {
		a := h.Add(extraDiskServer, nil)
		servers := map[*Machine]*sleepingDisk{a: {}, h.Add(extraDiskServer, a): {}}
		laptop := h.Add(Hardware{Link: serverHardware.Link}, a)
		saved := new(savedFiles)
		awaitAllHealthy(h)
		saved.save(laptop, miB)
		oldFiles := saved.list()

		time.Sleep(150 * time.Second)
		for m, extraDisk := range servers {
			m.ExtraDisk().OnRequest(extraDisk.serveRequest)
		}

		laptop.Stop()
		laptop.Start()
		awaitAllHealthy(h)
		for m, extraDisk := range servers {
			if extraDisk.requests.Load() > 0 {
				h.Failf("the laptop has woken the disk of %s", m)
			}
		}

		var programs sync.WaitGroup
		for _, m := range h.machines {
			programs.Go(func() { saved.save(m, miB) })
			programs.Go(func() { h.Must(checkFilesReadable(m, oldFiles)) })
		}
		programs.Wait()

		for m, extraDisk := range servers {
			if read, written := extraDisk.read.Load(), extraDisk.written.Load(); read == 0 || written < 3*miB {
				h.Failf("the disk of %s was left out: it has read %d bytes, and written %d", m, read, written)
			}
		}
		for _, f := range saved.list() {
			if e := extentsOf(laptop, f.path)[0]; len(e.Replicas) != 2 {
				h.Failf("%s has %+v", f.path, e)
			}
		}

		var log strings.Builder
		h.print(&log)
		if strings.Contains(log.String(), "put failed") || strings.Contains(log.String(), "out of use") {
			h.Failf("a daemon takes a waking disk for a faulty one")
		}
	})
}
