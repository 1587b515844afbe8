package admin

import (
	"context"
	"strings"
	"unicode"

	"dfs/net/escape"
	"dfs/net/fault"
)

// auditedClusterChange is a request that changes the cluster.
type auditedClusterChange struct {
	command      string // as dfsctl names it, for the audit
	target       string // a member, a path, the id of a token
	ownerAllowed bool   // everyone may do it who owns the machine, or the directory
	isFinal      bool   // this machine can record nothing afterwards

	skipUserAudit bool   // it is not recorded for ordinary users, who must not fill the audit
	userAdvice    string // another way for the people on a peer with the role user
}

// flagIf returns the text that a flag adds to a command, if it is set.
func flagIf(set bool, flag string) string {
	if set {
		return " " + flag
	}
	return ""
}

// Printable replaces everything in users' text that could control a terminal or break a line.
func Printable(s string) string { return escape.Replace(s, unicode.IsPrint) }

// checkRole returns an error if this machine's role does not permit an act. The log decides the same. But here the
// reason is known, and who may do it.
func (c *controlServer) checkRole(ctx context.Context, action auditedClusterChange, req verbArgs) error {
	role, admins := c.node.Rank()
	if role == "admin" {
		return nil
	}

	uid, hasUID := ctx.Value(callerUIDContextKey{}).(int)
	switch {
	case action.ownerAllowed && req.Path == "":
		return nil
	case action.ownerAllowed && role == "user" && hasUID && uid > 0: // 0 is nobody on the drive
		if stat, err := c.node.Stat(ctx, req.path()); err != nil || int(stat.UID) == uid {
			return err
		}
	}

	err := fault.New(action.command, fault.Permission, "this peer has the role %s, and only an admin may do that", role)
	advice := "the same command on " + strings.Join(admins[:min(len(admins), 3)], ", or on ")
	if role == "user" && action.userAdvice != "" {
		advice = action.userAdvice + ", without sudo; for others " + advice
	}
	return fault.Advise(err, "%s", advice)
}
