package state

import (
	"bytes"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// SetRole gives a member another role. The result is the current member. It returns fault.NotExist if there is none,
// and fault.Refused for the last admin.
type SetRole struct {
	ID   cluster.PeerID
	Role cluster.Role
}

func (SetRole) factNumber() byte { return 14 }
func (SetRole) level() uint32    { return level.Roles }

func (s *SetRole) fields(f *wire.FieldCodec) {
	wire.Fixed(f, s.ID[:])
	wire.Byte(f, &s.Role)
}

func (f CreateJoinToken) level() uint32 {
	if f.Token.Role != cluster.Admin {
		return level.Roles
	}
	return level.First
}

func (a *clusterOpApplier) setRole(f SetRole) ([]byte, error) {
	if f.Role > cluster.Reader {
		return nil, invalidError("role %d", f.Role)
	}
	m, ok, err := a.member(f.ID)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, noMemberError(f.ID)
	}
	if f.Role != cluster.Admin {
		if err := a.checkNotLastAdmin(m); err != nil {
			return nil, err
		}
	}
	m.Role = f.Role
	return a.saveMember(m, m)
}

// checkNotLastAdmin returns fault.Refused if the other members would be left without an admin when m stops being one.
// Dead and lost members are ignored.
func (a *clusterOpApplier) checkNotLastAdmin(m cluster.Member) error {
	if m.Role != cluster.Admin {
		return nil
	}
	members, err := View{r: a.tx}.Members()
	if err != nil {
		return err
	}

	hasOthers := false
	for _, o := range members {
		if o.ID == m.ID || o.State == cluster.Lost || o.State == cluster.Dead {
			continue
		}
		if o.Role == cluster.Admin {
			return nil
		}
		hasOthers = true
	}
	if !hasOthers {
		return nil
	}
	return fault.New("role", fault.Refused, "%s is the last admin: make another member one first", m.Name)
}

// checkRole returns fault.Permission if the proposer's role does not allow f. An admin may propose every fact. Other
// members may propose only some facts about themselves. The leader is always an admin, because only admins vote.
func (a *clusterOpApplier) checkRole(f ClusterFactOp) error {
	if a.proposal.Role == cluster.Admin {
		return nil
	}

	allowed := false
	switch f := f.(type) {
	case OpenSession:
		allowed = f.Peer == a.proposal.Peer
	case EndSession:
		s, known, err := readSession(a.tx, f.Session)
		if err != nil {
			return err
		}
		allowed = !known || s.Peer == a.proposal.Peer
	case SetMember:
		allowed = f.ID == a.proposal.Peer
		if allowed && f.Mask&SetState != 0 { // it may leave, change its mind, and return after a long absence
			m, _, err := a.member(f.ID)
			if err != nil {
				return err
			}

			current, err := View{r: a.tx}.Level()
			if err != nil {
				return err
			}
			mayReturn := m.State == cluster.Lost || (m.State == cluster.Dead && current >= level.Safety)
			allowed = f.State == cluster.Lost || (mayReturn && f.State == cluster.Alive)
		}
	case SetMemberDowntime:
		allowed = f.Peer == a.proposal.Peer && (f.Mask&^SetReason == SetAway || f.Mask == SetReason)
	case SetNoOpenWritersFlag:
		allowed = true
	case RecordAcceptedDataLoss: // it may give up a disk of its own
		allowed = true
	case AddNotice:
		allowed = f.Peer == a.proposal.Peer
	}

	if allowed {
		return nil
	}
	return fault.New("role", fault.Permission, "this peer has the role %s, and only an admin may do that",
		a.proposal.Role)
}

func roleOf(r kvReader, id cluster.PeerID) (cluster.Role, error) {
	m, ok, err := readMemberAt(r, id)
	if err == nil && !ok {
		return cluster.Reader, nil // its sessions have ended
	}
	return m.Role, err
}

// loadHasNonAdmins sets hasNonAdmins if some member is not an admin.
func (m *Machine) loadHasNonAdmins() error {
	r, _ := m.At(0)
	defer r.Close()
	members, err := NewView(r).Members()
	for _, member := range members {
		if member.Role != cluster.Admin {
			m.hasNonAdmins.Store(true)
		}
	}
	return err
}

var _ raft.SessionOwnerChecker = (*Machine)(nil)

// MayLead implements raft.SessionOwnerChecker.
func (m *Machine) MayLead(peer cluster.PeerID) bool {
	if !m.hasNonAdmins.Load() {
		return true
	}
	r, _ := m.At(0)
	defer r.Close()
	member, known, err := readMemberAt(r, peer)
	return err == nil && (!known || member.MayVote())
}

// Owns implements raft.SessionOwnerChecker.
func (m *Machine) Owns(peer cluster.PeerID, session uint64, body []byte) bool {
	if isOpenSession(body) && !bytes.HasPrefix(body[2:], peer[:]) {
		return false
	}
	r, _ := m.At(0)
	defer r.Close()
	s, known, err := readSession(r, session)
	return err == nil && (!known || s.Peer == peer)
}
