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

func runWithOneVoter(t *testing.T, play func(*oneVoterFixture)) {
	Run(t, func(h *Home) {
		w := Hardware{Capacity: serverHardware.Capacity, Link: memnet.Link{Delay: 50 * time.Microsecond}}
		c := &oneVoterFixture{voter: h.Add(w, nil)}
		w.Vote = cluster.VoteSpare
		c.second = h.Add(w, c.voter)
		c.laptop = h.Add(Hardware{Link: memnet.Link{Delay: laptopRoundTrip / 2}}, c.voter)
		c.scenario = &scenario{Home: h, members: slices.Clone(h.machines)}
		c.awaitHealth()
		play(c)
	})
}

// restServers lets the mounts of the servers give up their leases, so that no release waits for their logs.
func (c *oneVoterFixture) restServers() {
	for _, m := range []*Machine{c.voter, c.second} {
		m.Configure = func(cfg *node.Config) { cfg.RestAfter = time.Second }
		m.Stop()
		m.Start()
		c.awaitHealth()
	}
	time.Sleep(5 * time.Second)
}

// checkTrips repeats a step. The clock is fake, so its time counts round trips. The count is a little low, because
// bytes join those that are already in transit.
func (c *oneVoterFixture) checkTrips(what string, most float64, step func() error) {
	const times = 30
	c.Must(step())
	began := time.Now()
	for range times {
		c.Must(step())
	}
	trips := float64(time.Since(began)) / float64(times*laptopRoundTrip)
	c.t.Logf("%s: %.2f round trips", what, trips)
	if trips > most {
		c.t.Errorf("%s may take %v round trips", what, most)
	}
}

func writeAndSync(f File, size int) error {
	return cmp.Or(f.WriteAt(newRandomSource(1).bytes(size), 0), f.Sync())
}

func TestSavesWithOneVoterNeedFewRoundTrips(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithOneVoter(t, func(c *oneVoterFixture) {
		c.Must(c.voter.Use(saveNote))
		defer c.voter.SystemDisk().Slow(time.Millisecond)()
		defer c.second.SystemDisk().Slow(2 * time.Millisecond)()

		for _, servers := range []string{"awake", "resting"} {
			if servers == "resting" {
				c.restServers()
			}
			c.Must(c.laptop.Use(func(d Mount) error {
				c.checkTrips("a save in place, servers "+servers, 3.3, func() error {
					c.Must(d.Truncate("/note", 0))
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 40*kiB) })
				})
				return d.Edit("/note", func(f File) error {
					c.checkTrips("a small fsync, servers "+servers, 1.3, func() error { return writeAndSync(f, 4120) })
					return nil
				})
			}))
		}
	})
}

func TestSmallFsyncOfTheOnlyVoterSyncsOnce(t *testing.T) {
	const times = 50
	runWithOneVoter(t, func(c *oneVoterFixture) {
		c.Must(c.voter.Use(saveNote))

		var syncs atomic.Int64
		defer c.voter.BeforeCalls(func(call disk.Syscall) {
			if isSync(call) {
				syncs.Add(1)
			}
		})()

		for range times {
			c.Must(c.voter.Use(func(d Mount) error {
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
	for name, roles := range map[string]func(*oneVoterFixture) (writer, survivor *Machine){
		"from laptop to voter":  func(c *oneVoterFixture) (_, _ *Machine) { return c.laptop, c.voter },
		"from laptop to second": func(c *oneVoterFixture) (_, _ *Machine) { return c.laptop, c.second },
		"from voter to second":  func(c *oneVoterFixture) (_, _ *Machine) { return c.voter, c.second },
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneVoter(t, func(c *oneVoterFixture) {
				writer, survivor := roles(c)
				c.Must(c.voter.Use(saveNote))
				c.restServers()

				end := survivor.SystemDisk().Slow(300 * time.Millisecond)
				c.Must(writer.Use(func(d Mount) error {
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 10*kiB) })
				}))
				disks := survivor.AfterPowerCut(0)
				end()

				c.CutPower(c.members...)
				survivor.prepareRestart(disks)
				survivor.Start()
				c.members = []*Machine{survivor}
				if survivor != c.voter {
					c.recoverFrom(c.members)
				}

				c.Await("it serves", survivor.Ready)
				c.Must(checkFilesReadable(survivor, []savedFile{{"/note", newRandomSource(1).bytes(10 * kiB)}}))
			})
		})
	}
}

func TestPowerCutKeepsSmallFsyncsWithOneVoter(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runWithOneVoter(t, func(c *oneVoterFixture) {
		cutPowerAtEachSync(c.Home, &c.saved, someCutPoints(t), func() {
			c.saved.save(c.laptop, 10*kiB)
			c.saved.save(c.voter, 10*kiB)
			time.Sleep(2 * time.Second)
		})
	})
}

func TestSmallFsyncsSurviveVoteHandOver(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runWithOneVoter(t, func(c *oneVoterFixture) {
		var stop sync.WaitGroup
		stop.Go(func() {
			time.Sleep(10 * laptopRoundTrip)
			c.voter.Stop()
		})
		c.saved.save(c.laptop, slices.Repeat([]int{10 * kiB}, 20)...)
		stop.Wait()

		c.CutPower(c.laptop, c.second)
		c.second.Start()
		c.Await("the heir serves", c.second.Ready)
		c.Must(checkFilesReadable(c.second, c.saved.list()))
	})
}

// The second server is chosen for a logged extent, which never reaches its disk.
func TestLoggedCopyCountsOnlyOnceItHasArrived(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	for name, trouble := range map[string]func(*Machine) (end func()){
		"hanging disk": func(m *Machine) func() { return m.SystemDisk().Hang() },
		"no network":   func(m *Machine) func() { m.Move(1); return func() { m.Move(0) } },
	} {
		t.Run(name, func(t *testing.T) {
			runWithOneVoter(t, func(c *oneVoterFixture) {
				c.Must(c.voter.Use(saveNote))
				end := trouble(c.second)
				defer end()

				c.Must(c.voter.Use(func(d Mount) error {
					return d.Edit("/note", func(f File) error { return writeAndSync(f, 10*kiB) })
				}))

				if e := extentsOf(c.voter, "/note")[0]; e.Safe || isDurable(c.voter, "/note") {
					c.Failf("one copy passes for two: %+v", e)
				}
				c.Await("status names the risk", func() error {
					if s := mustStatus(c.voter).Cluster; !strings.Contains(s.NextFailure, "kB has no other copy") {
						return fmt.Errorf("%+v", s)
					}
					return nil
				})

				end()
				c.awaitHealth()
			})
		})
	}
}
