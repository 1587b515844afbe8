//go:build linux

package home

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/dfsd/node"
	"dfs/net/cluster"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

const laptopRoundTrip = 40 * time.Millisecond

// oneVoterFixture is two servers with one vote, and a distant laptop that stores nothing.
type oneVoterFixture struct {
	*scenario
	voter, second, laptop *Machine
	saved                 savedFiles
}

func runWithOneVoter(t *testing.T, test func(*oneVoterFixture)) {
	Run(t, func(h *Home) {
		hw := Hardware{Capacity: serverHardware.Capacity, Link: memnet.Link{Delay: 50 * time.Microsecond}}
		fx := &oneVoterFixture{voter: h.Add(hw, nil)}
		hw.Vote = cluster.VoteSpare
		fx.second = h.Add(hw, fx.voter)
		fx.laptop = h.Add(Hardware{Link: memnet.Link{Delay: laptopRoundTrip / 2}}, fx.voter)
		fx.scenario = &scenario{Home: h, members: slices.Clone(h.machines)}
		fx.awaitHealth()
		test(fx)
	})
}

// restServers lets the mounts of the servers give up their leases, so that no release waits for their logs.
func (h *oneVoterFixture) restServers() {
	for _, m := range []*Machine{h.voter, h.second} {
		m.Configure = func(cfg *node.Config) { cfg.RestAfter = time.Second }
		m.Stop()
		m.Start()
		h.awaitHealth()
	}
	time.Sleep(5 * time.Second)
}

// checkTrips repeats a step. The clock is fake, so its time counts round trips. The count is a little low, because
// bytes join those that are already in transit.
func (h *oneVoterFixture) checkTrips(what string, maxTrips float64, step func() error) {
	const times = 30
	h.Must(step())
	start := time.Now()
	for range times {
		h.Must(step())
	}
	trips := float64(time.Since(start)) / float64(times*laptopRoundTrip)
	h.t.Logf("%s: %.2f round trips", what, trips)
	if trips > maxTrips {
		h.t.Errorf("%s may take %v round trips", what, maxTrips)
	}
}

func writeAndSync(f File, size int) error {
	return cmp.Or(f.WriteAt(newRandomSource(1).bytes(size), 0), f.Sync())
}

func TestSavesWithOneVoterNeedFewRoundTrips(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.voter.Use(saveNote))
		defer h.voter.SystemDisk().SlowDown(time.Millisecond)()
		defer h.second.SystemDisk().SlowDown(2 * time.Millisecond)()

		for _, servers := range []string{"awake", "resting"} {
			if servers == "resting" {
				h.restServers()
			}
			h.Must(h.laptop.Use(func(d Mount) error {
				h.checkTrips("a save in place, servers "+servers, 3.3, func() error {
					h.Must(d.Truncate("/note", 0))
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 40*kiB) })
				})
				return d.Edit("/note", func(f File) error {
					h.checkTrips("a small fsync, servers "+servers, 1.3, func() error { return writeAndSync(f, 4120) })
					return nil
				})
			}))
		}
	})
}

func TestSmallFsyncOfTheOnlyVoterSyncsOnce(t *testing.T) {
	const times = 50
	runWithOneVoter(t, func(h *oneVoterFixture) {
		h.Must(h.voter.Use(saveNote))

		var syncs atomic.Int64
		defer h.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				syncs.Add(1)
			}
		})()

		for range times {
			h.Must(h.voter.Use(func(d Mount) error {
				return d.Edit("/note", func(f File) error { return writeAndSync(f, 4120) })
			}))
		}

		t.Logf("%d syncs for %d fsyncs", syncs.Load(), times)
		if syncs.Load() > times*3/2 {
			t.Fail()
		}
	})
}

// The power fails as a small fsync returns, and only one server comes back. It has the slower disk.
func TestSmallFsyncSurvivesLossOfEitherServer(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, pickRoles := range map[string]func(*oneVoterFixture) (writer, survivor *Machine){
		"from laptop to voter":  func(h *oneVoterFixture) (_, _ *Machine) { return h.laptop, h.voter },
		"from laptop to second": func(h *oneVoterFixture) (_, _ *Machine) { return h.laptop, h.second },
		"from voter to second":  func(h *oneVoterFixture) (_, _ *Machine) { return h.voter, h.second },
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneVoter(t, func(h *oneVoterFixture) {
				writer, survivor := pickRoles(h)
				h.Must(h.voter.Use(saveNote))
				h.restServers()

				endSlowdown := survivor.SystemDisk().SlowDown(300 * time.Millisecond)
				h.Must(writer.Use(func(d Mount) error {
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 10*kiB) })
				}))
				image := survivor.ImageAfterPowerCut(0)
				endSlowdown()

				h.CutPower(h.members...)
				survivor.prepareRestart(image)
				survivor.Start()
				h.members = []*Machine{survivor}
				if survivor != h.voter {
					h.recoverFrom(h.members)
				}

				h.Await("it serves", survivor.Ready)
				h.Must(checkFilesReadable(survivor, []savedFile{{"/note", newRandomSource(1).bytes(10 * kiB)}}))
			})
		})
	}
}

func TestPowerCutKeepsSmallFsyncsWithOneVoter(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runWithOneVoter(t, func(h *oneVoterFixture) {
		cutPowerAtEachSync(h.Home, &h.saved, someCutPoints(t), func() {
			h.saved.save(h.laptop, 10*kiB)
			h.saved.save(h.voter, 10*kiB)
			time.Sleep(2 * time.Second)
		})
	})
}

func TestSmallFsyncsSurviveVoteHandOver(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runWithOneVoter(t, func(h *oneVoterFixture) {
		var stopping sync.WaitGroup
		stopping.Go(func() {
			time.Sleep(10 * laptopRoundTrip)
			h.voter.Stop()
		})
		h.saved.save(h.laptop, slices.Repeat([]int{10 * kiB}, 20)...)
		stopping.Wait()

		h.CutPower(h.laptop, h.second)
		h.second.Start()
		h.Await("the heir serves", h.second.Ready)
		h.Must(checkFilesReadable(h.second, h.saved.list()))
	})
}

// The second server is chosen for a logged extent, which never reaches its disk.
func TestLoggedCopyCountsOnlyOnceItHasArrived(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, beginFault := range map[string]func(*Machine) (endFault func()){
		"hanging disk": func(m *Machine) func() { return m.SystemDisk().Hang() },
		"no network":   func(m *Machine) func() { m.SetSide(1); return func() { m.SetSide(0) } },
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneVoter(t, func(h *oneVoterFixture) {
				h.Must(h.voter.Use(saveNote))
				endFault := beginFault(h.second)
				defer endFault()

				h.Must(h.voter.Use(func(d Mount) error {
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 10*kiB) })
				}))

				if e := extentsOf(h.voter, "/note")[0]; e.Safe || isDurable(h.voter, "/note") {
					h.Failf("one copy passes for two: %+v", e)
				}
				h.Await("status names the risk", func() error {
					s := mustStatus(h.voter).Cluster
					if !strings.Contains(s.NextFailure, "kB would become unreadable") {
						return fmt.Errorf("%+v", s)
					}
					return nil
				})

				endFault()
				h.awaitHealth()
			})
		})
	}
}
