package recovery

import (
	"crypto/ed25519"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/net/peer"
)

func TestUnsentChangesBlockAutomaticRejoin(t *testing.T) {
	id, _, err := identity.Create(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), nil)
	if err != nil {
		t.Fatal(err)
	}
	manager := &EpochManager{Dependencies: Dependencies{LocalPeer: LocalPeer{
		ID:  id,
		Net: &peer.Net{},
	}}}

	const lastObstacle = "a doubt" // the last obstacle that needs no running log
	for want, rejoins := range map[string][]admin.Rejoin{
		"has not sent":          {{UnsentFiles: 1}, {UnsentChanges: 1}, {UnsentUnknown: true}},
		"recovered drive lacks": {{Entries: 1}, {More: true}, {Missed: true}},
		lastObstacle:            {{}},
	} {
		for _, r := range rejoins {
			r.Doubt = lastObstacle
			if got := manager.rejoinObstacle(r, ""); !strings.Contains(got, want) {
				t.Errorf("%+v: the obstacle is %q, want %q", r, got, want)
			}
		}
	}
}
