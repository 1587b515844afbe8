package roster

import (
	"context"
	"slices"
	"strings"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
	"dfs/net/wire"
)

// RoleChecker decides what other peers may ask of this one. The log makes the same decisions about ops (state.SetRole).
// The sender of a request is known by its certificate, and its role by the log; what it says of itself does not count.
type RoleChecker struct{ Roster *Roster }

// roleOf returns a member's role. A member that this peer does not know yet gets neither all rights nor none: the log
// may introduce it in a moment.
func (r RoleChecker) roleOf(id cluster.PeerID) cluster.Role {
	if m, ok := r.Roster.Member(id); ok {
		return m.Role
	}
	return cluster.User
}

// RequireAdmin returns an error unless a peer has the role admin.
func (r RoleChecker) RequireAdmin(from cluster.PeerID) error {
	if role := r.roleOf(from); role != cluster.Admin {
		return fault.New("role", fault.Permission, "%s has the role %s, and only an admin may do that",
			r.Roster.NameOf(from), role)
	}
	return nil
}

// RequireWriter returns an error if a peer may only read.
func (r RoleChecker) RequireWriter(from cluster.PeerID) error {
	if role := r.roleOf(from); role > cluster.User {
		return fault.New("role", fault.ReadOnly, "%s has the role %s", r.Roster.NameOf(from), role)
	}
	return nil
}

// Guarded returns h for the peers for which check returns no error.
func Guarded(check func(cluster.PeerID) error, h peer.Handler) peer.Handler {
	return func(
		ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
	) (wire.Message, error) {
		if err := check(from); err != nil {
			return nil, err
		}
		return h(ctx, from, kind, body)
	}
}

// Admins returns the names of the members with the role admin, the present ones first.
func (r RoleChecker) Admins() (names []string) {
	var absentNames []string
	for _, p := range r.Roster.View().Peers {
		switch {
		case p.Role != cluster.Admin:
		case p.Seen == cluster.Alive:
			names = append(names, p.Name)
		default:
			absentNames = append(absentNames, p.Name)
		}
	}
	slices.Sort(names)
	return append(names, absentNames...)
}

// Advise adds to a refusal because of this peer's role where the same request works.
func (r RoleChecker) Advise(err error) error {
	kind := fault.KindOf(err)
	if r.Roster.Role() == cluster.Admin || err == nil || (kind != fault.Permission && kind != fault.ReadOnly) {
		return err
	}
	admins := r.Admins()
	return fault.Advise(err, "the same command on %s", strings.Join(admins[:min(len(admins), 3)], ", or on "))
}
