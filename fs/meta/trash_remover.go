package meta

import (
	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// Actor is the user for whom a peer sends an op. It is the user's number on the drive plus one, so that 0 can mean an
// unknown user rather than root. It grants no rights. Ops have an Actor since level.WayBack.
type Actor uint32

// ActorOf returns the Actor for a user's number on the drive. The number -1, with which kernels name no user, gives 0.
func ActorOf(uid uint32) Actor { return Actor(uid + 1) }

// UID returns the user's number on the drive.
func (a Actor) UID() (uid uint32, known bool) { return uint32(a) - 1, a != 0 }

// Remover says who has removed or replaced a file. It is zero below level.WayBack.
type Remover struct {
	User Actor          // as Peer has reported; the log cannot check it
	Peer cluster.PeerID // the peer of the op's session, which the leader has checked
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

// removerOf returns the Remover to record for the current op, whose Actor is user.
func (a *opApplier) removerOf(user Actor) (Remover, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.WayBack {
		return Remover{}, err
	}

	// Only an admin's machine may name root. Otherwise the user counts as unknown. The op is not refused, because the
	// peer's role may have changed since the call.
	if user == ActorOf(0) && a.proposal.Role != cluster.Admin {
		user = 0
	}
	return Remover{User: user, Peer: a.proposal.Peer}, nil
}
