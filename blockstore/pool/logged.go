package pool

import (
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

// A logged extent reaches its peers through the log, and they put it into their stores a moment later. Until all of
// them have done so, the replicated state has its bytes, and the pool reads them there.

// RaftLogExtentSource finds logged extents in a state that is at least as new as the map from which the caller knows
// them.
type RaftLogExtentSource interface {
	// LoggedExtent returns the verified extent, or nil if the state does not have its bytes.
	LoggedExtent(blockstore.ID) (*blockstore.Extent, error)
	// AwaitsPeer reports whether a peer has yet to store the extent.
	AwaitsPeer(blockstore.ID, cluster.PeerID) (bool, error)
}

// The first random byte of a logged extent's ID is fixed, so that reads of other extents seldom ask the state.
const loggedMarkIndex, loggedMark = 6, 0xfe

// MayBeLogged is false for an extent that was never logged.
func MayBeLogged(id blockstore.ID) bool { return id[loggedMarkIndex] == loggedMark }

// loggedFreeBytesMin is the room that a peer must have reported to be chosen for a logged extent. It is twice the limit
// for all logged extents.
const loggedFreeBytesMin = 64 << 20

// SealForLog encrypts data as one extent for the log, and chooses the peers that are to hold it. It sends nothing. The
// result is nil unless the cluster encrypts, and healthy peers with ample room meet the layout. In all other cases
// only a put can tell what becomes of the bytes.
func (p *Pool) SealForLog(
	data []byte, owner blockstore.ExtentOwner, layout placement.Layout,
) (*blockstore.Extent, WrittenExtent) {
	sealer, err := p.newSealer()
	if err != nil || sealer.keyNumber == 0 || len(data) > int(layout.Unit())*blockstore.Size || layout.Unit() == 1 {
		return nil, WrittenExtent{}
	}
	defer sealer.close()

	v := p.View()
	peers, _, err := p.Policy(layout, nil).Pick(v, targetCopies(layout, &v), uint32(len(data)/blockstore.Size), nil)
	if err != nil || !placement.RedundancyCheckerFor(v).Verdict(layout.Goal(), peers).Safe() ||
		slices.ContainsFunc(peers, func(id cluster.PeerID) bool {
			peer := v.Find(id)
			return !peer.Available() || peer.Trouble != "" || placement.LacksRoom(peer, loggedFreeBytesMin)
		}) {
		return nil, WrittenExtent{}
	}

	pending := &extentWriteProgress{extent: blockstore.Extent{Data: data, Note: owner}}
	extent := &pending.extent
	extent.ID, err = p.newID()
	if err != nil {
		return nil, WrittenExtent{}
	}

	// The mark must be set first, because the ID enters the encryption.
	extent.ID[loggedMarkIndex] = loggedMark
	if sealer.sealAndSum(extent) != nil {
		return nil, WrittenExtent{}
	}
	extent.Data = slices.Clone(extent.Data) // the sealer takes its memory back
	return extent, WrittenExtent{Span: spanOf(pending), Location: locationOf(extent, peers)}
}

// readLogged fills dst with whole runs of a logged extent, and reports whether the state had them. If the state cannot
// be read, the peers may still have the extent.
func (p *Pool) readLogged(s blockstore.Span, loc placement.ExtentLocation, dst []byte) bool {
	if p.opts.Logged == nil || !MayBeLogged(s.Extent) || !loc.IsSealed() || loc.IsStriped() {
		return false
	}
	extent, err := p.opts.Logged.LoggedExtent(s.Extent)
	if err != nil {
		p.opts.Log.Warn("cannot read a logged extent; asking its peers", "extent", s.Extent, "err", err)
	}
	if extent == nil || s.First+s.Count > uint32(len(extent.Sums)) ||
		s.CheckRead(dst, uint32(len(extent.Sums)), true) != nil {
		return false
	}
	return copy(dst, extent.Data[blockstore.SealedBytes(s.First):]) == len(dst)
}

// AwaitsLoggedExtent reports whether a peer has yet to store a logged extent. The state keeps the bytes until it has.
func (p *Pool) AwaitsLoggedExtent(id blockstore.ID, peer cluster.PeerID) bool {
	if p.opts.Logged == nil || !MayBeLogged(id) {
		return false
	}
	awaitsPeer, _ := p.opts.Logged.AwaitsPeer(id, peer) // after an error the caller asks the peer's store
	return awaitsPeer
}
