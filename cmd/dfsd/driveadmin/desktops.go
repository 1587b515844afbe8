package driveadmin

import (
	"fmt"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/voters"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// desktopsNote is zoneAdvice for the layout of the drive's top directory.
func (r *ClusterStatusReporter) desktopsNote(v cluster.View) string {
	image := r.Store.FullView(0)
	defer image.Close()
	root, _ := image.Stat(meta.Root) // without a state, the layout is the default
	return zoneAdvice(v, root.Layout)
}

// zoneAdvice advises one zone for the desktops, if they can hold all copies of a file and that zone would prevent it.
func zoneAdvice(v cluster.View, layout placement.Layout) string {
	servers, desktops := serversAndDesktops(v)
	if len(servers) == 0 || layout.IsStriped() || !canHoldAll(desktops, servers, layout) {
		return ""
	}

	zone := "desks"
	for n := 2; slices.ContainsFunc(servers, func(m cluster.Member) bool { return m.Zone == zone }); n++ {
		zone = fmt.Sprint("desks-", n)
	}

	var names []string
	for i := range desktops {
		if m := &desktops[i]; m.Zone != zone {
			m.Zone = zone
			names = append(names, m.Name)
		}
	}
	if canHoldAll(desktops, servers, layout) {
		return ""
	}

	slices.Sort(names)
	return fmt.Sprintf("machines that may go off can hold all copies of a file (see docs/office.md); "+
		"to keep one on a machine that is always on, run on %s: dfsd config set zone %s",
		strings.Join(names, ", "), zone)
}

// serversAndDesktops divides the members that store at once by their --vote. Those with auto are servers, except in a
// large cluster whose servers say yes. Dead members are returned as alive, so that the advice is the same at night.
func serversAndDesktops(v cluster.View) (servers, desktops []cluster.Member) {
	var auto []cluster.Member
	for _, p := range v.Peers {
		if !p.Awaited() || p.CopyLater > 0 {
			continue
		}
		p.State = cluster.Alive
		switch p.Vote {
		case cluster.VoteYes:
			servers = append(servers, p.Member)
		case cluster.VoteAuto:
			auto = append(auto, p.Member)
		default:
			desktops = append(desktops, p.Member)
		}
	}
	if len(servers) > 0 && len(v.Peers) > voters.HomeMax {
		return servers, append(desktops, auto...)
	}
	return append(servers, auto...), desktops
}

// canHoldAll reports whether a file would count as safe with copies only on the desktops.
func canHoldAll(desktops, servers []cluster.Member, layout placement.Layout) bool {
	var ids []cluster.PeerID
	for _, m := range desktops {
		ids = append(ids, m.ID)
	}
	return placement.NewRedundancyChecker(slices.Concat(servers, desktops)).Verdict(layout.Goal(), ids).Safe()
}
