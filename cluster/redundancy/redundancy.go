// Package redundancy simulates in virtual time how a cluster keeps its data. It makes the same decisions as the
// daemons: package placement chooses the peers, package striping packs data into stripes, package absence declares
// members dead, package balance moves data to emptier peers, and the most endangered data is repaired first. One
// simulated extent represents many real ones.
//
// Run simulates one cluster. Risk computes the probability of data loss, because losses are too rare to wait for them
// in a simulation.
package redundancy

import (
	"math/rand/v2"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/absence"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Limits of a SimulationConfig.
const (
	PeersMax = 1000
	YearsMax = 100
)

// Year is a year of virtual time.
const Year = 365 * 24 * time.Hour

// SimulationConfig describes a cluster and the events in its life.
type SimulationConfig struct {
	Peers    int // at the start
	Capacity int64
	Zones    int     // number of zones, with equally many peers; 0: one
	Fill     float64 // share of all capacities that the data takes
	Layout   placement.Layout
	Years    float64       // simulated time, from the moment when the data was written
	Failures float64       // share of the peers that fail in a year, at random
	Replace  time.Duration // time after which a lost peer is replaced by an empty one; 0: never
	Grace    absence.GraceTimes
	Rate     int64           // bytes copied per second
	Steps    []ScenarioEvent // additional events, in the order of time
	Seed     uint64
}

// Verbs of a ScenarioEvent.
const (
	Join   = "join"   // a new, empty peer
	Die    = "die"    // a peer is lost with its disk
	Away   = "away"   // a peer vanishes, and may come back
	Stop   = "stop"   // a peer is stopped by a person, and may come back
	Back   = "back"   // a peer returns with all its data
	Drain  = "drain"  // all data is moved away from a peer
	Write  = "write"  // an amount of new data
	Delete = "delete" // the oldest data, up to an amount
)

// ScenarioEvent is an event at a given time.
type ScenarioEvent struct {
	At    time.Duration // since the data was written
	Verb  string
	Peer  int   // number, from 1
	Bytes int64 // of new or deleted data, or the capacity of a new peer; 0: like the others
}

// SimulationResult is the state of a cluster at the end, and what happened before.
type SimulationResult struct {
	Peers   int // at the end
	Extents int // simulated ones
	// The lowest, mean and highest share of a capacity that is used at the end.
	Least, Mean, Most float64

	Traffic DiskWriteTotals // since the data was written
	Deaths  int
	Repairs []time.Duration      // from each death until all data had its copies again
	Lost    int64                // bytes of data
	Rests   int                  // how many times balancing finished
	Log     []SimulatedEventLine // the last logMax events
}

// DiskWriteTotals is what was written to disks, in bytes.
type DiskWriteTotals struct{ Written, Converted, Repaired, Balanced int64 }

// SimulatedEventLine is something that happened.
type SimulatedEventLine struct {
	At   time.Duration
	Text string
}

const logMax = 1000

// Check returns fault.Invalid if the cluster cannot be simulated.
func (c *SimulationConfig) Check() error {
	bad := func(format string, args ...any) error {
		return fault.New("sim redundancy", fault.Invalid, format, args...)
	}
	switch {
	case c.Peers < 1 || c.Peers > PeersMax:
		return bad("%d peers: 1 to %d", c.Peers, PeersMax)
	case c.Years < 0 || c.Years > YearsMax:
		return bad("%v years: 0 to %d", c.Years, YearsMax)
	case c.Fill < 0 || c.Fill > 0.9:
		return bad("%.0f %% full: 0 to 90", 100*c.Fill)
	case c.Failures < 0 || c.Failures > 100:
		return bad("%v of the peers are lost each year: 0 to 100", c.Failures)
	case c.Capacity < 1<<30 || c.Capacity > 1<<50:
		return bad("a capacity of %d bytes: 1G to 1000T", c.Capacity)
	case c.Rate < 1<<10:
		return bad("%d bytes a second: 1K at least", c.Rate)
	}
	return nil
}

// Run simulates a cluster to its end. Equal configurations have equal results.
func Run(c SimulationConfig) (SimulationResult, error) {
	sim, err := newSimulation(c)
	if err != nil {
		return SimulationResult{}, err
	}
	if err := sim.run(); err != nil {
		return SimulationResult{}, err
	}
	return sim.result(), nil
}

// storageShape returns on how many peers an extent is finally stored, and how many bytes each of them stores for a byte
// of data.
func storageShape(layout placement.Layout, members int) (n int, bytesPerByte float64) {
	if shards := int(layout.Data) + int(layout.Parity); layout.IsStriped() && shards <= members {
		return shards, 1 / float64(layout.Data)
	}
	return min(placement.TargetCopies(layout, members), members), 1
}

// peerIDOf returns the identity of peer number n. Identities sort like the numbers.
func peerIDOf(n int) cluster.PeerID {
	return cluster.PeerID{0: byte(n >> 16), 1: byte(n >> 8), 2: byte(n)}
}

func peerNumberOf(id cluster.PeerID) int { return int(id[0])<<16 | int(id[1])<<8 | int(id[2]) }

func newRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15)) }
