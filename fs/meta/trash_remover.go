package meta

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// Actor is the user for whom a peer sends an op: a number of the drive plus one, so that root differs from an unknown
// user, who is 0. Ops have one since level.WayBack. It grants no rights.
type Actor uint32

// ActorOf returns the Actor for a number of the drive. The number -1, with which kernels name no user, gives 0.
func ActorOf(uid uint32) Actor { return Actor(uid + 1) }

// UID returns the user's number on the drive.
func (a Actor) UID() (uid uint32, known bool) { return uint32(a) - 1, a != 0 }

// Remover says who has removed or replaced a file. It is zero below level.WayBack.
type Remover struct {
	User Actor          // as Peer claims
	Peer cluster.PeerID // in whose session the op came, which the leader has checked
}

// IsRecorded reports whether anything is known.
func (r Remover) IsRecorded() bool { return r != Remover{} }

func (r Remover) append(b []byte) []byte {
	return append(wire.AppendUint(b, uint64(r.User)), r.Peer[:]...)
}

func readRemover(d *wire.Reader) (r Remover) {
	r.User = Actor(d.Uint32())
	copy(r.Peer[:], d.Fixed(len(r.Peer)))
	return r
}

// removerOf returns the record for the op, which names user.
func (a *opApplier) removerOf(user Actor) (Remover, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.WayBack {
		return Remover{}, err
	}

	// Only an admin's machine speaks for root. The op still holds, because the role may have changed since the call.
	if user == ActorOf(0) && a.proposal.Role != cluster.Admin {
		user = 0
	}
	return Remover{User: user, Peer: a.proposal.Peer}, nil
}
