package admin

import (
	"context"
	"strings"
	"unicode"

	"dfs/net/fault"
)

// act is a request that changes the cluster.
type act struct {
	what string // the command
	on   string // a member, a path, the id of a token
	own  bool   // everyone may do it who owns the machine, or the directory
	last bool   // this machine can record nothing afterwards

	routine bool // it is not recorded for ordinary users, who must not fill the audit
}

// actOf returns the act that a question asks for. It returns false if the question changes nothing, or only this
// machine.
func actOf(verb string, q question) (a act, ok bool) {
	switch verb {
	case "token":
		a = act{what: "token create"}
		if q.Token != nil && q.Token.Role != "" {
			a.what += " --role " + q.Token.Role
		}
	case "revoke":
		a = act{what: "token revoke", on: q.Text}
	case "setlayout":
		a = act{what: "layout set " + q.Text, on: string(q.Path), own: true, routine: true}
	case "setquota":
		a = act{what: "quota set " + q.Quota.String(), on: string(q.Path)}
	case "share":
		if q.Share.DryRun {
			return act{}, false
		}
		a = act{what: q.Share.command(), on: string(q.Path)}
	case "convert", "apply-layouts":
		a = act{what: "layout convert", on: string(q.Path), own: true}
	case "backup":
		return q.Backup.act()
	case "createsnapshot", "deletesnapshots", "schedule", "exclude", "include":
		a = snapshotAct(verb, q)
	case "trash-restore", "trash-empty":
		return trashAct(verb, q.Trash)
	case "version-restore":
		return q.Version.act()
	case "drop-state":
		return q.DropState.act()
	case "accept":
		return act{what: "repair accept", on: Plain(string(q.Path))}, q.Yes
	case "people-remember":
		a = act{what: "people remember"}
	case "people-forget":
		a = act{what: "people forget", on: q.Text}
	case "evict":
		a = act{what: "session evict", on: q.Text}
	case "leave":
		a = act{what: "leave", own: true, last: true}
	case "disk-add":
		a = act{what: "disk add", on: q.Disk.Path, own: true}
	case "disk-remove":
		if a = (act{what: "disk remove", on: q.Disk.Path, own: true}); q.Disk.ForceLost {
			a.what += " --force-lost"
		}
	case "entered":
		a = act{what: "dashboard login", on: q.Text, own: true}
	case "maintenance":
		if q.Care == nil {
			return act{}, false
		}
		a = act{what: "peer maintenance --for " + q.Care.For.String(), on: q.Care.Peer}
	case "drain":
		if q.Drain == nil || q.Drain.Look {
			return act{}, false
		}
		a = act{what: "peer drain", on: q.Drain.Peer}
		if q.Drain.Undo {
			a.what = "peer undrain"
		}
	case "remove":
		if q.Remove == nil || q.Remove.DryRun {
			return act{}, false
		}
		a = act{what: "peer remove", on: q.Remove.Peer}
		if q.Remove.ForceLost {
			a.what += " --force-lost"
		}
		if q.Remove.Cancel {
			a.what += " --cancel"
		}
	case "role":
		if q.Role == nil {
			return act{}, false
		}
		a = act{what: "peer role " + q.Role.Role, on: q.Role.Peer}
	case "rebalance":
		if q.Text != RebalanceStart && q.Text != RebalanceStop {
			return act{}, false
		}
		a = act{what: "rebalance " + q.Text}
	case "scrub":
		if q.Text != ScrubStart && q.Text != ScrubPause {
			return act{}, false
		}
		a = act{what: "scrub " + q.Text}
	case "encrypt":
		a = act{what: "cluster encrypt"}
		if q.Yes {
			a.what += " --rotate"
		}
	case "recover":
		if !q.Yes {
			return act{}, false
		}
		a = act{what: "cluster recover", own: true, last: true} // all admins may be lost
	case "rejoin":
		if !q.Yes {
			return act{}, false
		}
		a = act{what: "cluster rejoin", on: q.Text, own: true, last: true}
	default:
		return act{}, false
	}
	a.what, a.on = Plain(a.what), Plain(a.on)
	return a, true
}

// Plain replaces everything in users' text that could control a terminal or break a line.
func Plain(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// ownLayout is how a user sets the layout of a directory without the daemon's control socket.
const ownLayout = "for your own directory: setfattr -n user.dfs.layout -v copies=2 DIRECTORY"

// permits returns an error if this machine's role does not permit an act. The log decides the same. But here the reason
// is known, and who may do it.
func (c *control) permits(ctx context.Context, a act, q question) error {
	r, ok := c.node.(RoleSetter)
	if !ok {
		return nil
	}
	role, admins := r.Rank()
	if role == "admin" {
		return nil
	}
	user, known := ctx.Value(userKey{}).(int)
	switch {
	case a.own && q.Path == "":
		return nil
	case a.own && role == "user" && known && user > 0: // 0 is nobody on the drive
		if s, err := c.node.Stat(ctx, string(q.Path)); err != nil || int(s.UID) == user {
			return err
		}
	}
	err := fault.New(a.what, fault.Permission, "this peer has the role %s, and only an admin may do that", role)
	next := "the same command on " + strings.Join(admins[:min(len(admins), 3)], ", or on ")
	if role == "user" && strings.HasPrefix(a.what, "layout set") {
		next = ownLayout + ", without sudo; for others " + next
	}
	return fault.Advise(err, "%s", next)
}
