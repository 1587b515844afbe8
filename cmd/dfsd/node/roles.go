package node

import (
	"context"
	"slices"
	"strings"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/peer"
	"dfs/net/wire"
)

// roles decides what other peers may ask of this one. The log makes the same decisions about ops (state.SetRole). The
// sender of a request is known by its certificate, and its role by the log; what it says of itself does not count.
type roles struct{ roster *roster }

// of returns a member's role. A member that this peer does not know yet gets neither all rights nor none: the log may
// introduce it in a moment.
func (r roles) of(id cluster.PeerID) cluster.Role {
	if m, ok := r.roster.member(id); ok {
		return m.Role
	}
	return cluster.User
}

// admin returns an error unless a peer has the role admin.
func (r roles) admin(from cluster.PeerID) error {
	if role := r.of(from); role != cluster.Admin {
		return fault.New("role", fault.Permission, "%s has the role %s, and only an admin may do that",
			r.roster.nameOf(from), role)
	}
	return nil
}

// changes returns an error if a peer may only read.
func (r roles) changes(from cluster.PeerID) error {
	if role := r.of(from); role > cluster.User {
		return fault.New("role", fault.ReadOnly, "%s has the role %s", r.roster.nameOf(from), role)
	}
	return nil
}

// only returns h for the peers for which check returns no error.
func only(check func(cluster.PeerID) error, h peer.Handler) peer.Handler {
	return func(ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.Body) (wire.Message, error) {
		if err := check(from); err != nil {
			return nil, err
		}
		return h(ctx, from, kind, body)
	}
}

// admins returns the names of the members with the role admin, the present ones first.
func (r roles) admins() (names []string) {
	var away []string
	for _, p := range r.roster.view().Peers {
		switch {
		case p.Role != cluster.Admin:
		case p.Seen == cluster.Alive:
			names = append(names, p.Name)
		default:
			away = append(away, p.Name)
		}
	}
	slices.Sort(names)
	return append(names, away...)
}

// advise adds to a refusal because of this peer's role where the same request works.
func (r roles) advise(err error) error {
	kind := fault.KindOf(err)
	if r.roster.role() == cluster.Admin || err == nil || kind != fault.Permission && kind != fault.ReadOnly {
		return err
	}
	admins := r.admins()
	return fault.Advise(err, "the same command on %s", strings.Join(admins[:min(len(admins), 3)], ", or on "))
}

// role returns this peer's own role.
func (r *roster) role() cluster.Role { return cluster.Role(r.own.Load()) }

var errReader = fault.New("change", fault.ReadOnly, "this peer has the role reader")

// Rank implements admin.RoleSetter.
func (a *admissions) Rank() (role string, admins []string) {
	return a.roster.role().String(), roles{a.roster}.admins()
}

// SetRole implements admin.RoleSetter.
func (a *admissions) SetRole(ctx context.Context, ask admin.PeerRole) (admin.PeerRole, error) {
	const op = "peer role"
	role, err := cluster.ParseRole(ask.Role)
	if err != nil {
		return ask, err
	}
	p, err := a.roster.find(op, ask.Peer)
	if err != nil {
		return ask, err
	}
	if err := a.agreedRoles(op); err != nil {
		return ask, err
	}
	if role != cluster.Admin { // a refused change must not make a mount read-only
		err := a.store.facts(func(v state.View) error {
			all, err := v.Members()
			if err != nil {
				return err
			}
			return keepsAdmin(all, p.ID)
		})
		if err != nil {
			return ask, fault.Advise(err, "dfsctl peer list")
		}
	}
	a.members.settled(ctx, p, role)
	if _, err := a.store.propose(ctx, state.SetRole{ID: p.ID, Role: role}); err != nil {
		if role == cluster.Reader && denied(err) { // the state here was older than the log
			a.members.settled(ctx, p, cluster.User)
		}
		return ask, fault.Advise(err, "dfsctl peer list")
	}
	return admin.PeerRole{Peer: p.Name, Role: role.String()}, nil
}

// keepsAdmin returns fault.Refused if no admin is left when a member loses that role. The log refuses that only while
// there are other members, but nobody could give a lone one its role back.
func keepsAdmin(all []cluster.Member, id cluster.PeerID) error {
	loses := slices.IndexFunc(all, func(m cluster.Member) bool { return m.ID == id && m.Role == cluster.Admin })
	if loses < 0 || slices.ContainsFunc(all, func(m cluster.Member) bool {
		return m.ID != id && m.Role == cluster.Admin && m.State != cluster.Lost && m.State != cluster.Dead
	}) {
		return nil
	}
	return fault.New("role", fault.Refused, "%s is the last admin: make another member one first", all[loses].Name)
}

// denied reports whether the log refused a change. After other errors it may still carry it out.
func denied(err error) bool {
	definite := []fault.Kind{fault.Refused, fault.Permission, fault.NotExist, fault.Invalid}
	return slices.Contains(definite, fault.KindOf(err))
}

// agreedRoles returns an error while some member does not know roles.
func (a *admissions) agreedRoles(op string) error {
	if a.store.machine.Level() >= level.Roles {
		return nil
	}
	behind := a.levels.heldBack()
	if strings.TrimSpace(behind) == "" {
		behind = "that changes in a moment"
	}
	return fault.Advise(fault.New(op, fault.Unsupported,
		"not every peer of the cluster knows roles yet: %s", behind),
		"install the newest dfs on every machine, then try again")
}
