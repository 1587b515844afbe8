package recovery

import (
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// unappliedRoleChanges has the roles in the committed entries that the state lacked at the start. A peer that is held
// back never applies them. The state would refuse some of them, so the lower role wins wherever they disagree.
type unappliedRoleChanges struct {
	lastIndex     uint64                     // index of the last entry
	isAdminToken  map[state.JoinTokenID]bool // whether a token admits admins
	joinedAsAdmin map[cluster.PeerID]bool    // whether a member has joined as an admin
	demoted       map[cluster.PeerID]bool
}

func (c *unappliedRoleChanges) add(index uint64, ps []raft.Proposal) {
	if c.lastIndex == 0 {
		c.isAdminToken = map[state.JoinTokenID]bool{}
		c.joinedAsAdmin = map[cluster.PeerID]bool{}
		c.demoted = map[cluster.PeerID]bool{}
	}
	c.lastIndex = index

	for _, p := range ps {
		if len(p.Body) == 0 || p.Body[0] != state.TagFacts {
			continue
		}

		fact, _ := state.Decode(p.Body) // a malformed one changes nothing
		switch f := fact.(type) {
		case state.Genesis:
			recordRole(c.joinedAsAdmin, f.First.ID, true)
		case state.CreateJoinToken:
			recordRole(c.isAdminToken, f.Token.ID, f.Token.Role == cluster.Admin)
		case state.AdmitMember:
			recordRole(c.joinedAsAdmin, f.Member.ID, c.isAdminToken[f.Token])
		case state.AdmitWithWrappingKey:
			recordRole(c.joinedAsAdmin, f.Member.ID, c.isAdminToken[f.Token])
		case state.SetRole:
			c.demoted[f.ID] = c.demoted[f.ID] || f.Role != cluster.Admin
		case state.RemoveMember:
			c.demoted[f.ID] = true
		}
	}
}

func recordRole[K comparable](admins map[K]bool, key K, isAdmin bool) {
	wasAdmin, known := admins[key]
	admins[key] = isAdmin && (wasAdmin || !known)
}

// knowsAsAdmin reports whether a member is an admin in this peer's own history. The roster cannot tell: while the state
// is empty, it has the peers file, which has no roles.
func (e *EpochManager) knowsAsAdmin(id cluster.PeerID) bool {
	replayed := e.State.Machine.Applied() >= e.unappliedRoles.lastIndex
	m, inState, _ := e.Members.LookupMember(id)
	switch {
	case replayed:
		return inState && m.Role == cluster.Admin
	case inState:
		return m.Role == cluster.Admin && !e.unappliedRoles.demoted[id]
	}
	return e.unappliedRoles.joinedAsAdmin[id] && !e.unappliedRoles.demoted[id]
}
