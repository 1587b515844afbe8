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
	sizes := []int{2, 3, 1, 2, 5, 2, 3, 4}
	wanted := regexp.MustCompile(*eventFilter)
	for i := range testenv.ByTier(1, 12, 120) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			if i%4 == 1 {
				caps.Shrink(t)
			}
			Run(t, func(h *Home) {
				size := sizes[i%len(sizes)]
				s := newRandomScenario(h, rng, size)
				for _, e := range openingEvents {
					s.runEvent(e)
				}
				for range min(8, 20/size) {
					s.runEvent(s.drawEvent(wanted))
				}

				if endingEvent.fits(s) && rng.oneIn(3) {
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

	for _, e := range events {
		if _, done := eventsRun.Load(e.name); done {
			continue
		}
		t.Run(e.name, func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newScenario(h, rng, withDisk)
				s.runEvent(openingEvents[0])

				for _, w := range []Hardware{spare, plainServer} {
					if !e.fits(s) {
						s.members = append(s.members, s.Add(w, s.members[0]))
						s.settleAndCheck()
					}
				}

				if !e.fits(s) {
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
func (d randomSource) hardware(stores bool) Hardware {
	w := Hardware{
		Link: memnet.Link{
			Rate:  pick[int64](d, 2*mbit, 10*mbit, 40*mbit, 100*mbit, 1000*mbit),
			Delay: pick(d, 100*time.Microsecond, 100*time.Microsecond, 2*time.Millisecond, 10*time.Millisecond),
		},
		Skew: pick(d, 0, 0, 5*time.Second, -5*time.Second, 25*time.Second),
	}
	if stores {
		w.Capacity = pick[int64](d, roomyCapacity, 64*miB, vastCapacity, vastCapacity)
		if d.oneIn(2) {
			w.Capacity, w.Disk = pick[int64](d, 8*miB, 11*miB, roomyCapacity, roomyCapacity), w.Capacity
		}
	}
	return w
}

// randomSource makes the choices of one goroutine.
type randomSource struct{ *rand.Rand }

func newRandomSource(seed uint64) randomSource { return randomSource{rand.New(rand.NewPCG(seed, 0))} }

// fork returns a source whose use does not change the later choices of d.
func (d randomSource) fork() randomSource { return newRandomSource(d.Uint64()) }

func (d randomSource) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d randomSource) upTo(most time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(most)))
}

func (d randomSource) bytes(n int) []byte {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(d.Uint64()))
	p := make([]byte, n)
	rand.NewChaCha8(seed).Read(p)
	return p
}

func pick[T any](d randomSource, from ...T) T { return from[d.IntN(len(from))] }
