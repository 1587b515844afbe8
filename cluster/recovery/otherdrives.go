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
	ownEpoch      cluster.Epoch
	members       []peer.OtherEpochPeer
	refuserNames  []string  // names of the members that keep this peer from serving
	askedAt       time.Time // when the members were called; those not heard since do not answer
	nameOf        func(cluster.PeerID) string
	removedAdvice string // the command for a removed peer
}

// chooseEpoch returns the epoch that begins with prefix, and the names of its members. Exactly one epoch must match,
// and one of its members must answer.
func (o *otherEpochMembers) chooseEpoch(prefix string) (to cluster.Epoch, memberNames []string, err error) {
	const op = "rejoin"
	var matchingEpochs []string
	anyAnswered := false
	for _, other := range o.members {
		if !other.Answered || !strings.HasPrefix(other.Epoch.String(), prefix) {
			continue
		}
		if !other.Member {
			return to, nil, fault.Advise(fault.New(op, fault.Refused, "%s has removed this peer from its cluster",
				o.nameOf(other.Peer)), "%s", o.removedAdvice)
		}
		if !slices.Contains(matchingEpochs, other.Epoch.String()) {
			matchingEpochs = append(matchingEpochs, other.Epoch.String())
		}
		to = other.Epoch
		anyAnswered = anyAnswered || !other.Heard.Before(o.askedAt)
		memberNames = append(memberNames, o.nameOf(other.Peer))
	}

	if len(matchingEpochs) == 0 {
		memberNames = o.refuserNames
	}
	switch {
	case len(memberNames) == 0:
		return to, nil, fault.Advise(fault.New(op, fault.Refused,
			"no member belongs to another epoch than this peer (%s)",
			o.ownEpoch), "dfsctl status")
	case len(matchingEpochs) > 1:
		return to, nil, fault.Advise(fault.New(op, fault.Refused, "the others belong to several epochs: %s",
			strings.Join(matchingEpochs, " and ")), "dfsctl cluster rejoin --epoch %s", matchingEpochs[0])
	case !anyAnswered:
		return to, nil, fault.Advise(fault.New(op, fault.Refused,
			"%s does not answer now, and this peer needs the state of that drive", strings.Join(memberNames, " or ")),
			"start the daemon on %s, then: %s", memberNames[0], adviceRejoin)
	}
	return to, memberNames, nil
}
