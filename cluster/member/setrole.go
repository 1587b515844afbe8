package member

import (
	"context"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

var errReader = fault.New("change", fault.ReadOnly, "this peer has the role reader")

// Rank implements admin.ManagedPeer.
func (a *Admitter) Rank() (role string, admins []string) {
	return a.Roster.Role().String(), roster.RoleChecker{Roster: a.Roster}.Admins()
}

// SetRole implements admin.RoleHandler.
func (a *Admitter) SetRole(ctx context.Context, req admin.PeerRole) (admin.PeerRole, error) {
	const op = "peer role"
	role, err := cluster.ParseRole(req.Role)
	if err != nil {
		return req, err
	}

	p, err := a.Roster.Find(op, req.Peer)
	if err != nil {
		return req, err
	}

	if err := a.checkRolesSupported(op); err != nil {
		return req, err
	}

	if role != cluster.Admin { // a refused change must not make a mount read-only
		err := a.State.ReadFacts(func(v state.View) error {
			members, err := v.Members()
			if err != nil {
				return err
			}
			return checkAdminRemains(members, p.ID)
		})
		if err != nil {
			return req, fault.Advise(err, "dfsctl peer list")
		}
	}

	a.Members.flushBeforeDemotion(ctx, p, role)
	if _, err := a.State.Propose(ctx, state.SetRole{ID: p.ID, Role: role}); err != nil {
		if role == cluster.Reader && isDefiniteRefusal(err) { // the state here was older than the log
			a.Members.flushBeforeDemotion(ctx, p, cluster.User)
		}
		return req, fault.Advise(err, "dfsctl peer list")
	}
	return admin.PeerRole{Peer: p.Name, Role: role.String()}, nil
}

// checkAdminRemains returns fault.Refused if no admin is left when a member loses that role. The log refuses that only
// while there are other members, but nobody could give a lone one its role back.
func checkAdminRemains(members []cluster.Member, id cluster.PeerID) error {
	adminIndex := slices.IndexFunc(members, func(m cluster.Member) bool {
		return m.ID == id && m.Role == cluster.Admin
	})
	if adminIndex < 0 || slices.ContainsFunc(members, func(m cluster.Member) bool {
		return m.ID != id && m.Role == cluster.Admin && m.State != cluster.Lost && m.State != cluster.Dead
	}) {
		return nil
	}
	return fault.New("role", fault.Refused, "%s is the last admin: make another member one first",
		members[adminIndex].Name)
}

// isDefiniteRefusal reports whether the log refused a change. After other errors it may still carry it out.
func isDefiniteRefusal(err error) bool {
	definite := []fault.Kind{fault.Refused, fault.Permission, fault.NotExist, fault.Invalid}
	return slices.Contains(definite, fault.KindOf(err))
}

// checkRolesSupported returns an error while some member does not know roles. A peer that waits for the floor also
// creates tokens and sets roles.
func (a *Admitter) checkRolesSupported(op string) error {
	if a.State.Machine.Level() >= level.Roles {
		return nil
	}
	reason := a.Levels.HeldBack()
	if strings.TrimSpace(reason) == "" {
		reason = "that changes in a moment"
	}
	return fault.Advise(fault.New(op, fault.Unsupported,
		"not every peer of the cluster knows roles yet: %s", reason),
		"install the newest dfs on every machine, then try again")
}
