package placement

import (
	"math/rand/v2"
	"slices"
	"strings"

	"dfs/blockstore"
	"dfs/net/cluster"
)

// DriveSpace is the size of the drive under one layout, in bytes of files.
type DriveSpace struct {
	Total, Free int64 // with parity: once all data is in stripes
	// Writable is how much can be written now, at least. New data is replicated even if it is to become a stripe.
	Writable int64
}

const (
	// largestExtent is also the room that may stay unused on a peer, because an extent is not divided.
	largestExtent = blockstore.MaxBlocks * blockstore.Size
	// recordBytes is at least the disk space that an extent takes besides its blocks and their checksums.
	recordBytes = 256
)

// TroubleNearlyFull begins the Trouble of a peer whose disk has little room left.
const TroubleNearlyFull = "its disk is nearly full"

// Room returns how many more bytes p takes, according to its last report. It is negative if p has too many.
func Room(p *cluster.Peer) int64 { return p.Capacity - p.Reserve - p.Stored }

// LacksRoom reports whether p has reported that it has no room for the given bytes. A peer whose disk has failed
// reports no room either, but it is not full: it is like a peer that is away.
func LacksRoom(p *cluster.Peer, bytes int64) bool {
	return Room(p) < bytes && (p.Trouble == "" || strings.HasPrefix(p.Trouble, TroubleNearlyFull))
}

// IsFull reports whether full peers alone prevent the replicas that layout asks for, or the zones that it names. That
// is so if the members could meet layout better with empty disks, even if all absent members came back. isFull is
// called only for peers that are present with all their disks.
func IsFull(v *cluster.View, layout Layout, isFull func(*cluster.Peer) bool) bool {
	near := WithoutFar(*v)
	v = &near
	members := 0
	fullPeers := 0
	isBlocked := func(p *cluster.Peer) bool {
		return p.Seen != cluster.Dead && p.State == cluster.Alive && !p.DiskAway && isFull(p)
	}

	for i := range v.Peers {
		if p := &v.Peers[i]; p.Counts() {
			members++
			if isBlocked(p) {
				fullPeers++
			}
		}
	}

	copies := min(TargetCopies(layout, members), members)
	if fullPeers == 0 || members-fullPeers < copies || layout.Zones < 2 {
		return members-fullPeers < copies
	}

	zones := map[string]bool{}
	zonesWithRoom := map[string]bool{}
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Counts() {
			zones[p.Zone] = true
			if !isBlocked(p) {
				zonesWithRoom[p.Zone] = true
			}
		}
	}
	return len(zonesWithRoom) < min(int(layout.Zones), copies, len(zones))
}

// SpaceOf returns the space of the peers in v under layout. Peers that are away, leaving or far take nothing.
func SpaceOf(v cluster.View, layout Layout) DriveSpace {
	return spaceOf(WithoutFar(WithSharedRoomDivided(v)), layout, largestExtent)
}

// spaceOf is SpaceOf for extents of at most extentBytesMax bytes.
func spaceOf(v cluster.View, layout Layout, extentBytesMax int64) DriveSpace {
	var stored int64
	members := 0
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Counts() {
			stored += p.Stored
			members++
		}
	}

	copies := TargetCopies(layout, members)
	var space DriveSpace
	space.Writable = writableBytes(v, layout, copies, extentBytesMax)
	space.Writable -= space.Writable / (int64(layout.Unit())*blockstore.Size + recordBytes) * recordBytes
	space.Free = space.Writable

	used := stored / int64(max(1, min(copies, members)))
	if shards, rooms := int(layout.Data)+int(layout.Parity), roomsOf(&v, 0); layout.IsStriped() &&
		shards <= len(rooms) {
		if free := int64(layout.Data) * bytesThatFit(rooms, shards); free > space.Free {
			used = int64(layout.Data) * stored / int64(shards)
			space.Free = free
		}
	}
	space.Total = used + space.Free
	return space
}

// takesNewExtents reports whether new extents go to p.
func takesNewExtents(p *cluster.Peer) bool {
	return p.Available() && whyIneligible(p, 0, 1, nil) == "" && Room(p) > p.InFlight
}

// roomsOf returns the room of each peer that takes new extents, less margin bytes, in ascending order.
func roomsOf(v *cluster.View, margin int64) (rooms []int64) {
	for i := range v.Peers {
		if p := &v.Peers[i]; takesNewExtents(p) {
			rooms = append(rooms, max(0, Room(p)-p.InFlight-margin))
		}
	}
	slices.Sort(rooms)
	return rooms
}

// writableBytes returns how many bytes can be written with the given number of copies before a write finds the drive
// IsFull.
func writableBytes(v cluster.View, layout Layout, copies int, extentBytesMax int64) int64 {
	rooms := roomsOf(&v, 0)
	copies = min(copies, len(rooms))
	if copies == 0 || IsFull(&v, layout, func(p *cluster.Peer) bool { return LacksRoom(p, p.InFlight+1) }) {
		return 0
	}

	guaranteedBytes := rooms[len(rooms)-copies] // enough peers have room for each of these bytes, whichever are chosen
	if copies == len(rooms) {
		return guaranteedBytes
	}

	rooms = roomsOf(&v, extentBytesMax)
	likelyBytes := bytesThatFit(rooms, copies)

	// Such a policy loads the peers evenly, so the large rooms cannot make up for the small ones.
	if layout.Policy.ignoresCapacity() {
		likelyBytes = min(likelyBytes, bytesThatFit(rooms[:len(rooms)-copies+1], 1)/int64(copies))
	}
	if isPartlyGrouped(&v) && (copies > 2 || layout.Zones > 1 || layout.Policy == LocalFirst) {
		likelyBytes = min(likelyBytes, simulateFill(v, layout, copies, extentBytesMax, likelyBytes))
		if layout.Zones > 1 {
			return likelyBytes
		}
	}
	return max(guaranteedBytes, likelyBytes)
}

// bytesThatFit returns how many bytes fit into rooms if each byte needs copies in different rooms. A large
// enough room takes one copy of everything, and the other copies must fit into the rest. rooms is in ascending order.
func bytesThatFit(rooms []int64, copies int) int64 {
	var sum int64
	for _, r := range rooms {
		sum += r
	}
	limit := sum / int64(copies)
	for k := 1; k < copies; k++ {
		sum -= rooms[len(rooms)-k]
		limit = min(limit, sum/int64(copies-k))
	}
	return limit
}

// isPartlyGrouped reports whether some of the peers that take extents share a machine or a zone, but not all of them.
func isPartlyGrouped(v *cluster.View) bool {
	n := 0
	hosts := map[string]bool{}
	zones := map[string]bool{}
	for i := range v.Peers {
		if p := &v.Peers[i]; takesNewExtents(p) {
			n++
			zones[p.Zone] = true
			if p.Host == "" {
				hosts[string(p.ID[:])] = true
			} else {
				hosts[p.Host] = true
			}
		}
	}
	return (1 < len(hosts) && len(hosts) < n) || (1 < len(zones) && len(zones) < n)
}

// forecastSteps is the number of parts in which simulateFill places the data.
const forecastSteps = 64

// simulateFill fills the peers of v as the policy of layout would, with at most limit bytes, and returns how many have
// fitted. Keeping copies apart matters more to a policy than using all room, and no formula says how much that leaves
// unused. Real writes draw other random numbers, so the result is lowered by an eighth.
func simulateFill(v cluster.View, layout Layout, copies int, extentBytesMax, limit int64) (placedBytes int64) {
	v.Peers = slices.Clone(v.Peers)
	var avoid []cluster.PeerID
	for i := range v.Peers {
		p := &v.Peers[i]
		if !takesNewExtents(p) {
			avoid = append(avoid, p.ID)
		}
		p.Stored += p.InFlight
		p.InFlight = 0
		p.Reserve += extentBytesMax
	}

	policy := New(Options{Name: layout.PolicyName(), Goal: layout.Goal()}, rand.New(rand.NewPCG(1, 1)))
	for placedBytes < limit && !IsFull(&v, layout, func(p *cluster.Peer) bool {
		return LacksRoom(p, blockstore.Size)
	}) {
		picked, _, _ := policy.Pick(v, copies, 1, avoid)
		if len(picked) < copies {
			break
		}

		step := limit/forecastSteps + 1
		for _, id := range picked {
			step = min(step, Room(v.Find(id)))
		}
		for _, id := range picked {
			v.Find(id).Stored += step
		}
		placedBytes += step
	}
	return placedBytes - placedBytes/8
}
