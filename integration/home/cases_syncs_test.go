//go:build linux

package home

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// savedFiles lists the files whose fsync has returned. It is safe for concurrent use.
type savedFiles struct {
	nameCounter atomic.Uint64
	mu          sync.Mutex
	files       []savedFile
}

type savedFile struct {
	path string
	data []byte
}

// save writes and syncs a new file of each size.
func (s *savedFiles) save(m *Machine, sizes ...int) {
	for _, size := range sizes {
		n := s.nameCounter.Add(1)
		f := savedFile{fmt.Sprint("/saved", n), newRandomSource(n).bytes(size)}
		m.home.Must(m.Use(func(d Mount) error { return d.SaveFile(f.path, f.data) }))
		s.mu.Lock()
		s.files = append(s.files, f)
		s.mu.Unlock()
	}
}

func (s *savedFiles) list() []savedFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.files)
}

func checkFilesReadable(m *Machine, files []savedFile) error {
	return m.Use(func(d Mount) error {
		for _, f := range files {
			if got, err := d.ReadFile(f.path); err != nil || !bytes.Equal(got, f.data) {
				return fmt.Errorf("%s reads %d bytes that are not %s: %v", m, len(got), f.path, err)
			}
		}
		return nil
	})
}

// powerCutPoint has the disks that a blackout would have left, and the files that must be on them.
type powerCutPoint struct {
	name  string
	disks []DiskImage
	saved []savedFile
}

// recordPowerCutPoints runs action, and returns the moments before each sync and at the end. Those in between add
// nothing: with a suitable survival chance, the next one leaves the same disks.
func recordPowerCutPoints(
	h *Home, saved *savedFiles, chances func() []float64, action func(),
) (points []powerCutPoint) {
	var mu sync.Mutex // holds the syncs of the other machines
	recordPoint := func(name string, chances func() []float64) {
		mu.Lock()
		defer mu.Unlock()
		for _, chance := range chances() {
			point := powerCutPoint{name: fmt.Sprintf("%s, with a luck of %v", name, chance), saved: saved.list()}
			for _, m := range h.machines {
				point.disks = append(point.disks, m.ImageAfterPowerCut(chance))
			}
			points = append(points, point)
		}
	}

	for _, m := range h.machines {
		defer m.BeforeCalls(func(c disk.Syscall) {
			if isSync(c) {
				recordPoint(fmt.Sprintf("before %s on %s", m.describeCall(c), m), chances)
			}
		})()
	}

	action()
	recordPoint("at the end", everyCutPoint)
	return
}

// everyCutPoint returns the survival chances with which a moment of a short scenario is tried.
func everyCutPoint() []float64 { return []float64{0, 0.5, 0.9, 1}[:testenv.ByTier(1, 1, 4)] }

// someCutPoints is everyCutPoint for a long scenario. Only a long run tries all its moments.
func someCutPoints(t *testing.T) func() []float64 {
	rng := newRandomSource(testenv.Seed(t))
	return func() []float64 {
		if !rng.oneIn(testenv.ByTier(5, 5, 1)) {
			return nil
		}
		return []float64{rng.survivalChance()}
	}
}

// cutPowerAtEachSync starts the machines from each moment of a scenario. They must become healthy, with all saved
// files.
func cutPowerAtEachSync(h *Home, saved *savedFiles, chances func() []float64, action func()) {
	tokens := map[*Machine]string{}
	for _, m := range h.machines {
		tokens[m] = m.token
	}

	for i, point := range recordPowerCutPoints(h, saved, chances, action) {
		h.Logf("======== moment %d: the power fails %s", i, point.name)
		for _, m := range slices.Backward(h.machines) {
			m.halt()
		}
		for i, m := range h.machines {
			m.prepareRestart(point.disks[i])
			m.token = tokens[m]
		}

		for _, m := range h.machines {
			m.Start()
			h.Await(m.Name+" serves", m.Ready)
		}
		for _, m := range h.machines {
			h.Must(checkFilesReadable(m, point.saved))
			m.RemoveAside()
		}
		awaitAllHealthy(h)
	}
}

// Sizes of files whose bytes are in their op, in the log for a while, and in the stores at once.
var sizesOfEachStoragePath = []int{100, 10 * kiB, 100 * kiB}

func TestPowerCutDuringSavesKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		m := h.Add(serverHardware, nil)
		saved := new(savedFiles)
		cutPowerAtEachSync(h, saved, everyCutPoint, func() {
			saved.save(m, 100*kiB, 10*kiB)
			time.Sleep(3 * time.Second)
		})
	})
}

func TestPowerCutDuringDiskRemovalKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		m := h.Add(Hardware{Capacity: roomyCapacity, Disk: 1 << 30}, nil)
		saved := new(savedFiles)
		for mustStatus(m).Self.Disks[1].StoredBytes == 0 {
			saved.save(m, 100*kiB)
		}
		cutPowerAtEachSync(h, saved, everyCutPoint, m.RemoveDisk)
	})
}

func TestPowerCutDuringCreationLeavesUsableDrive(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		m := h.Build(extraDiskServer, nil)
		saved := new(savedFiles)
		cutPowerAtEachSync(h, saved, someCutPoints(t), func() {
			m.Start()
			h.Await("it serves", m.Ready)
			saved.save(m, 100*kiB)
		})
	})
}

func TestPowerCutDuringRestartKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		m := h.Add(extraDiskServer, nil)
		saved := new(savedFiles)
		saved.save(m, sizesOfEachStoragePath...)
		cutPowerAtEachSync(h, saved, someCutPoints(t), func() {
			m.Stop()
			m.Start()
			h.Await("it serves", m.Ready)
		})
	})
}

func TestPowerCutDuringJoinKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		saved := new(savedFiles)
		saved.save(a, sizesOfEachStoragePath...)
		b := h.Build(serverHardware, a)
		cutPowerAtEachSync(h, saved, someCutPoints(t), func() {
			b.Start()
			h.Await("it serves", b.Ready)
			saved.save(b, 100*kiB)
		})
	})
}

// The machine that leaves has the only copies, and is wiped afterwards.
func TestPowerCutAfterLeaveKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		saved := new(savedFiles)
		h.Must(a.Ctl(func(ctx context.Context, n *node.Node) error {
			_, err := n.SetLayout(ctx, "/", "copies=1")
			return err
		}))

		saved.save(a, sizesOfEachStoragePath...)
		b := h.Add(serverHardware, a)
		h.Must(a.Ctl(func(ctx context.Context, n *node.Node) error { return n.Leave(ctx) }))

		h.CutPower(a, b)
		b.Start()
		h.Await("it serves", b.Ready)
		h.Must(checkFilesReadable(b, saved.list()))
	})
}

// A file that was only closed outlasts a power cut as soon as anything has promised that.
func TestPowerCutKeepsFileReportedDurable(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, makeDurable := range map[string]func(m *Machine, path string){
		"a later fsync": func(m *Machine, path string) {
			m.home.Must(m.Use(func(d Mount) error { return d.Edit(path, File.Sync) }))
		},
		"a snapshot": func(m *Machine, _ string) {
			m.home.Must(m.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.CreateSnapshot(ctx, "/", "now", false)
				return err
			}))
		},
		"wait durable": func(m *Machine, path string) {
			for deadline := time.Now().Add(time.Minute); !isDurable(m, path); time.Sleep(10 * time.Millisecond) {
				if time.Now().After(deadline) {
					m.home.Failf("%s does not become durable", path)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, func(h *Home) {
				a := h.Add(extraDiskServer, nil)
				laptop := h.Add(Hardware{Link: serverHardware.Link}, a)
				f := savedFile{"/closed", newRandomSource(1).bytes(100 * kiB)}
				awaitAllHealthy(h)

				deadline := a.ExtraDisk().SlowDown(3 * time.Second) // or a regular sync could come first
				h.Must(laptop.Use(func(d Mount) error {
					return d.Create(f.path, func(file File) error { return file.WriteAt(f.data, 0) })
				}))
				makeDurable(laptop, f.path)
				deadline()

				h.CutPower(laptop, a)
				a.Start()
				h.Await("it serves", a.Ready)
				h.Must(checkFilesReadable(a, []savedFile{f}))
			})
		})
	}
}

// The notes that ask for a recovery and a rejoin must not come back, and undo the work that was done since.
func TestPowerCutAfterRecoveryKeepsSyncedFiles(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		saved := new(savedFiles)
		b := h.Add(serverHardware, a)
		saved.save(a, sizesOfEachStoragePath...)
		awaitAllHealthy(h)

		a.Stop()
		s := &scenario{Home: h, members: []*Machine{b}}
		s.recoverFrom(s.members)
		saved.save(b, sizesOfEachStoragePath...)

		h.CutPower(b)
		a.Start()
		b.Start()

		h.Await("it rejoins", func() error {
			return a.Ctl(func(ctx context.Context, n *node.Node) error {
				_, err := n.Rejoin(ctx, "", true)
				return err
			})
		})

		slices.Reverse(h.machines) // the voter starts first
		cutPowerAtEachSync(h, saved, someCutPoints(t), func() {
			time.Sleep(2 * time.Second)
			h.Await("it serves", a.Ready)
			saved.save(a, 100*kiB)
		})
	})
}
