package admin

import (
	"context"
	"strings"
	"unicode"

	"dfs/net/fault"
)

// auditedClusterChange is a request that changes the cluster.
type auditedClusterChange struct {
	command  string // as dfsctl names it, for the audit
	target   string // a member, a path, the id of a token
	ownerMay bool   // everyone may do it who owns the machine, or the directory
	isFinal  bool   // this machine can record nothing afterwards

	routine     bool   // it is not recorded for ordinary users, who must not fill the audit
	alternative string // another way for the people on a peer with the role user
}

// flagIf returns the text that a flag adds to a command, if it is set.
func flagIf(set bool, flag string) string {
	if set {
		return " " + flag
	}
	return ""
}

// Printable replaces everything in users' text that could control a terminal or break a line.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// checkRole returns an error if this machine's role does not permit an act. The log decides the same. But here the
// reason is known, and who may do it.
func (c *controlServer) checkRole(ctx context.Context, action auditedClusterChange, req verbArgs) error {
	role, admins := c.node.Rank()
	if role == "admin" {
		return nil
	}

	user, known := ctx.Value(callerUIDContextKey{}).(int)
	switch {
	case action.ownerMay && req.Path == "":
		return nil
	case action.ownerMay && role == "user" && known && user > 0: // 0 is nobody on the drive
		if stat, err := c.node.Stat(ctx, req.path()); err != nil || int(stat.UID) == user {
			return err
		}
	}

	err := fault.New(action.command, fault.Permission, "this peer has the role %s, and only an admin may do that", role)
	next := "the same command on " + strings.Join(admins[:min(len(admins), 3)], ", or on ")
	if role == "user" && action.alternative != "" {
		next = action.alternative + ", without sudo; for others " + next
	}
	return fault.Advise(err, "%s", next)
}
