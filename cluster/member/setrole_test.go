package member

import (
	"errors"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"
)

// The last admin keeps its role, also if it is alone.
func TestLastAdminKeepsItsRole(t *testing.T) {
	admin := cluster.Member{ID: peerID(1)}
	dead := cluster.Member{ID: peerID(2), State: cluster.Dead}
	user, other := cluster.Member{ID: peerID(3), Role: cluster.User}, cluster.Member{ID: peerID(4)}
	for _, c := range []struct {
		members []cluster.Member
		refused bool
	}{
		{[]cluster.Member{admin}, true}, {[]cluster.Member{admin, dead}, true}, {[]cluster.Member{admin, user}, true},
		{[]cluster.Member{admin, user, other}, false},
	} {
		if err := checkAdminRemains(c.members, peerID(1)); errors.Is(err, fault.Refused) != c.refused {
			t.Errorf("%+v: %v", c.members, err)
		}
		if err := checkAdminRemains(c.members, peerID(3)); err != nil {
			t.Errorf("a user becomes a reader: %v", err)
		}
	}
}
