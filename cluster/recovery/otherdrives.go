package recovery

import (
	"slices"
	"strings"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// otherEpochMembers describes the members of other epochs. A rejoining peer gets its state from them.
type otherEpochMembers struct {
	own       cluster.Epoch
	members   []peer.OtherEpochPeer
	holders   []string  // names of the members that keep this peer from serving
	asked     time.Time // when the members were called; those not heard since do not answer
	name      func(cluster.PeerID) string
	startOver string // the command for a removed peer
}

// chooseEpoch returns the epoch that begins with prefix, and the names of its members. Exactly one epoch must match,
// and one of its members must answer.
func (o *otherEpochMembers) chooseEpoch(prefix string) (to cluster.Epoch, by []string, err error) {
	const op = "rejoin"
	var found []string
	answers := false
	for _, other := range o.members {
		if !other.Answered || !strings.HasPrefix(other.Epoch.String(), prefix) {
			continue
		}
		if !other.Member {
			return to, nil, fault.Advise(fault.New(op, fault.Refused, "%s has removed this peer from its cluster",
				o.name(other.Peer)), "%s", o.startOver)
		}
		if !slices.Contains(found, other.Epoch.String()) {
			found = append(found, other.Epoch.String())
		}
		to = other.Epoch
		answers = answers || !other.Heard.Before(o.asked)
		by = append(by, o.name(other.Peer))
	}

	if len(found) == 0 {
		by = o.holders
	}
	switch {
	case len(by) == 0:
		return to, nil, fault.Advise(fault.New(op, fault.Refused,
			"no member belongs to another epoch than this peer (%s)",
			o.own), "dfsctl status")
	case len(found) > 1:
		return to, nil, fault.Advise(fault.New(op, fault.Refused, "the others belong to several epochs: %s",
			strings.Join(found, " and ")), "dfsctl cluster rejoin --epoch %s", found[0])
	case !answers:
		return to, nil, fault.Advise(fault.New(op, fault.Refused,
			"%s does not answer now, and this peer needs the state of that drive", strings.Join(by, " or ")),
			"start the daemon on %s, then: %s", by[0], adviceRejoin)
	}
	return to, by, nil
}
