package recovery

import (
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// A peer moves its own drive aside only if it can get the other one now.
func TestRejoinNeedsAnsweringMemberOfOtherEpoch(t *testing.T) {
	askedAt := time.Now()
	epochA, epochB := cluster.Epoch{}.Next(7, 2, askedAt), cluster.Epoch{}.Next(8, 3, askedAt)
	answer := func(name string, e cluster.Epoch, after time.Duration) peer.OtherEpochPeer {
		return peer.OtherEpochPeer{
			Peer:     cluster.PeerID{name[0]},
			Epoch:    e,
			Answered: true,
			Member:   true,
			Heard:    askedAt.Add(after),
		}
	}
	removed := answer("b", epochA, 1)
	removed.Member = false

	for _, c := range []struct {
		name       string
		others     []peer.OtherEpochPeer
		refusers   []string
		prefix     string
		answeredBy string
		refused    string
	}{
		{"it answers", []peer.OtherEpochPeer{answer("b", epochA, 1)}, nil, "", "b", ""},
		{"one of two answers", []peer.OtherEpochPeer{answer("b", epochA, 1), answer("c", epochA, -1)},
			nil, "", "b c", ""},
		{"it answered some time ago", []peer.OtherEpochPeer{answer("b", epochA, -1)},
			nil, "", "", "b does not answer now"},
		{"it was forgotten since", nil, []string{"b"}, "", "", "b does not answer now"},
		{"nobody was recovered", nil, nil, "", "", "no member belongs to another epoch"},
		{"two were recovered", []peer.OtherEpochPeer{answer("b", epochA, 1), answer("c", epochB, -1)},
			nil, "", "", "several epochs"},
		{"a person chose", []peer.OtherEpochPeer{answer("b", epochA, 1), answer("c", epochB, -1)},
			nil, epochA.String(), "b", ""},
		{"it was removed", []peer.OtherEpochPeer{removed}, nil, "", "", "has removed this peer"},
	} {
		members := otherEpochMembers{
			members:      c.others,
			refuserNames: c.refusers,
			askedAt:      askedAt,
			nameOf:       func(id cluster.PeerID) string { return string(id[:1]) },
		}
		chosen, answeredBy, err := members.chooseEpoch(c.prefix)
		if c.refused != "" {
			if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: %v, want %q", c.name, err, c.refused)
			}
		} else if err != nil || !chosen.Same(epochA) || strings.Join(answeredBy, " ") != c.answeredBy {
			t.Errorf("%s: epoch %v by %v, %v", c.name, chosen, answeredBy, err)
		}
	}
}
