package driveadmin

import (
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cluster/roster"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// LayoutLimit keeps ordinary users from asking for more than the members provide, which would degrade the cluster for
// everybody. Root and the peer's owner may do so, because they can add members.
type LayoutLimit struct {
	Roster *roster.Roster
	Users  *people.Map
}

// CheckAttribute implements vfs.Options.CheckLayout.
func (l LayoutLimit) CheckAttribute(c vfs.Caller, old, next placement.Layout) error {
	return l.check(admin.CallerCredentials{UID: l.Users.Here(c.UID)}, old, next)
}

func (l LayoutLimit) check(c admin.CallerCredentials, old, next placement.Layout) error {
	if !c.IsOrdinary() {
		return nil
	}
	if err := placement.RedundancyCheckerFor(l.Roster.View()).CheckRaise(old, next); err != nil {
		return fault.Advise(err, "ask for less; or, if more peers will join, the same command with sudo")
	}
	return nil
}
