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
	asked := time.Now()
	one, two := cluster.Epoch{}.Next(7, 2, asked), cluster.Epoch{}.Next(8, 3, asked)
	heard := func(name string, e cluster.Epoch, after time.Duration) peer.OtherEpochPeer {
		return peer.OtherEpochPeer{
			Peer:     cluster.PeerID{name[0]},
			Epoch:    e,
			Answered: true,
			Member:   true,
			Heard:    asked.Add(after),
		}
	}
	removed := heard("b", one, 1)
	removed.Member = false

	for _, c := range []struct {
		what    string
		apart   []peer.OtherEpochPeer
		holders []string
		prefix  string
		by      string
		refused string
	}{
		{"it answers", []peer.OtherEpochPeer{heard("b", one, 1)}, nil, "", "b", ""},
		{"one of two answers", []peer.OtherEpochPeer{heard("b", one, 1), heard("c", one, -1)}, nil, "", "b c", ""},
		{"it answered some time ago", []peer.OtherEpochPeer{heard("b", one, -1)}, nil, "", "", "b does not answer now"},
		{"it was forgotten since", nil, []string{"b"}, "", "", "b does not answer now"},
		{"nobody was recovered", nil, nil, "", "", "no member belongs to another epoch"},
		{"two were recovered", []peer.OtherEpochPeer{heard("b", one, 1), heard("c", two, -1)}, nil, "", "",
			"several epochs"},
		{"a person chose", []peer.OtherEpochPeer{heard("b", one, 1), heard("c", two, -1)}, nil, one.String(), "b", ""},
		{"it was removed", []peer.OtherEpochPeer{removed}, nil, "", "", "has removed this peer"},
	} {
		o := otherEpochMembers{
			members:      c.apart,
			refuserNames: c.holders,
			askedAt:      asked,
			nameOf:       func(id cluster.PeerID) string { return string(id[:1]) },
		}
		to, by, err := o.chooseEpoch(c.prefix)
		if c.refused != "" {
			if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), c.refused) {
				t.Errorf("%s: %v, want %q", c.what, err, c.refused)
			}
		} else if err != nil || !to.Same(one) || strings.Join(by, " ") != c.by {
			t.Errorf("%s: epoch %v by %v, %v", c.what, to, by, err)
		}
	}
}
