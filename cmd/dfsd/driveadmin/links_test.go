package driveadmin

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestSoleRelay(t *testing.T) {
	for _, c := range []struct {
		links  string // to the peers b, c, ...; b is the relay
		relays bool
		want   string
	}{
		{"", false, ""},
		{"direct", false, ""},
		{"inbound", false, ""},
		{"direct direct", false, ""},
		{"direct relayed", false, "b"},
		{"direct relayed dead", false, "b"},
		{"direct relayed direct", false, ""},
		{"inbound inbound", true, "a"},
		{"inbound inbound", false, ""}, // both are behind the same router
		{"inbound inbound direct", true, ""},
	} {
		s := admin.Status{Self: admin.SelfStatus{ID: "a", Name: "a"}, Peers: []admin.PeerStatus{{ID: "a"}}}
		for i, link := range strings.Fields(c.links) {
			p := admin.PeerStatus{ID: string(rune('b' + i)), Link: link}
			switch link {
			case "relayed":
				p.Relay = "b"
			case "dead":
				p.State = link
				p.Link = ""
			}
			s.Peers = append(s.Peers, p)
		}
		if got := soleRelay(s, c.relays); got != c.want {
			t.Errorf("%q, relays %v: %q, want %q", c.links, c.relays, got, c.want)
		}
	}
}
