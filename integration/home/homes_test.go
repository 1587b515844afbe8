//go:build linux

package home

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync"
	"testing"
	"time"

	"dfs/net/caps"
	"dfs/net/cluster"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

var eventFilter = flag.String("events", "", "play only the events whose names match this regular expression")

// TestRandomHomesKeepInvariants draws homes, and lets things happen to them while programs use the drive. After each
// event the drive must become healthy by itself or as the manual says, and all checkers must pass.
func TestRandomHomesKeepInvariants(t *testing.T) {
	runRandomHomes(t, testenv.ByTier(1, 12, 120), false)
}

// TestRandomHomesWithWriteBackKeepInvariants does the same with commit=writeback on the whole drive.
func TestRandomHomesWithWriteBackKeepInvariants(t *testing.T) {
	testenv.NeedAll(t, "it plays further homes")
	runRandomHomes(t, testenv.ByTier(0, 2, 60), true)
}

func runRandomHomes(t *testing.T, count int, writeBack bool) {
	sizes := []int{2, 3, 1, 2, 5, 2, 3, 4}
	wanted := regexp.MustCompile(*eventFilter)
	for i := range count {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			if i%4 == 1 {
				caps.Shrink(t)
			}
			Run(t, func(h *Home) {
				size := sizes[i%len(sizes)]
				s := newRandomScenario(h, rng, size)
				s.writeBack = writeBack
				if writeBack {
					setLayout(s.members[0], "/", "commit=writeback")
				}
				for _, e := range openingEvents {
					s.runEvent(e)
				}
				for range min(8, 20/size) {
					s.runEvent(s.drawEvent(wanted))
				}

				if endingEvent.isApplicable(s) && rng.oneIn(3) {
					s.runEvent(endingEvent)
				}
				s.checkAllIsFreed()
			})
		})
	}
}

// TestEachEventKeepsInvariants plays the events that the random homes of this run have not drawn, each in the smallest
// home that fits.
func TestEachEventKeepsInvariants(t *testing.T) {
	testenv.NeedAll(t, "it plays a home for each event")
	withDisk, spare := plainServer, plainServer
	withDisk.Capacity = roomyCapacity
	withDisk.Disk = roomyCapacity
	spare.Vote = cluster.VoteSpare

	for _, e := range randomEvents {
		if _, done := eventsRun.Load(e.name); done {
			continue
		}
		t.Run(e.name, func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newScenario(h, rng, withDisk)
				s.runEvent(openingEvents[0])

				for _, hw := range []Hardware{spare, plainServer} {
					if !e.isApplicable(s) {
						s.members = append(s.members, s.Add(hw, s.members[0]))
						s.settleAndCheck()
					}
				}

				if !e.isApplicable(s) {
					s.Failf("the event fits none of the homes")
				}
				s.runEvent(e)
			})
		})
	}
}

// eventsRun has the names of the events of all homes so far.
var eventsRun sync.Map

const (
	kiB  = 1 << 10
	miB  = 1 << 20
	mbit = 1_000_000

	roomyCapacity = 40 * miB   // holds all that the people of a scenario write
	vastCapacity  = 2048 * miB // only a drive this large is not nearly full, and so delays flushes of closed files
)

// hardware draws a machine.
func (rng randomSource) hardware(stores bool) Hardware {
	hw := Hardware{
		Link: memnet.Link{
			Rate:  pick[int64](rng, 2*mbit, 10*mbit, 40*mbit, 100*mbit, 1000*mbit),
			Delay: pick(rng, 100*time.Microsecond, 100*time.Microsecond, 2*time.Millisecond, 10*time.Millisecond),
		},
		Skew: pick(rng, 0, 0, 5*time.Second, -5*time.Second, 25*time.Second),
	}
	if stores {
		hw.Capacity = pick[int64](rng, roomyCapacity, 64*miB, vastCapacity, vastCapacity)
		if rng.oneIn(2) {
			hw.Capacity, hw.Disk = pick[int64](rng, 8*miB, 11*miB, roomyCapacity, roomyCapacity), hw.Capacity
		}
	}
	return hw
}

// randomSource makes the choices of one goroutine.
type randomSource struct{ *rand.Rand }

func newRandomSource(seed uint64) randomSource { return randomSource{rand.New(rand.NewPCG(seed, 0))} }

// fork returns a source whose use does not change the later choices of this one.
func (rng randomSource) fork() randomSource { return newRandomSource(rng.Uint64()) }

func (rng randomSource) oneIn(n int) bool { return rng.IntN(n) == 0 }

func (rng randomSource) upTo(limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}

func (rng randomSource) bytes(n int) []byte {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(rng.Uint64()))
	p := make([]byte, n)
	rand.NewChaCha8(seed).Read(p)
	return p
}

func pick[T any](rng randomSource, from ...T) T { return from[rng.IntN(len(from))] }
