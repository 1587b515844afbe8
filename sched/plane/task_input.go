package plane

import (
	"cmp"
	"dfs/net/wire"
	"slices"
)

// Input is a file or directory of the drive that a task reads.
type Input struct {
	Ino     uint64
	Written uint64 // changes with every change of a file's content
	Dir     bool
	Blocks  uint64       // of a directory: the blocks of the files in it that were counted
	Near    []PeerBlocks // the peers that hold them
}

func (i *Input) fields(f *wire.FieldCodec) {
	wire.Uints(f, &i.Ino)
	wire.Uints(f, &i.Written)
	wire.Bools(f, &i.Dir)
	wire.Uints(f, &i.Blocks)
	peerBlocksFields(f, &i.Near)
}

// PeerBlocks is the number of blocks that a peer holds.
type PeerBlocks struct {
	Peer   string
	Blocks uint64
}

func peerBlocksFields(f *wire.FieldCodec, v *[]PeerBlocks) {
	wire.List(f, v, replyItemsMax, func(h *PeerBlocks) {
		wire.String(f, &h.Peer, OwnerMax)
		wire.Uints(f, &h.Blocks)
	})
}

// nearPeersMax is the number of peers that are named: those that hold most.
const nearPeersMax = 8

// Nearest returns the peers that hold most of several inputs, and the number of blocks of all inputs.
func Nearest(inputs []Input) (near []PeerBlocks, blocks uint64) {
	for _, in := range inputs {
		blocks += in.Blocks
		for _, holder := range in.Near {
			i := slices.IndexFunc(near, func(x PeerBlocks) bool { return x.Peer == holder.Peer })
			if i < 0 {
				near = append(near, holder)
			} else {
				near[i].Blocks += holder.Blocks
			}
		}
	}
	slices.SortFunc(near, func(a, b PeerBlocks) int {
		return cmp.Or(cmp.Compare(b.Blocks, a.Blocks), cmp.Compare(a.Peer, b.Peer))
	})
	return near[:min(len(near), nearPeersMax)], blocks
}

// Share returns how much of the input a peer holds, in percent.
func (r *Ready) Share(peer string) uint64 {
	for _, holder := range r.Near {
		if holder.Peer == peer {
			return 100 * holder.Blocks / max(r.Input, 1)
		}
	}
	return 0
}
