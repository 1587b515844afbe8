package member

import (
	"context"
	"testing"

	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// failingVerifier gets no answers.
type failingVerifier struct {
	CopyVerifier
	kind fault.Kind
}

func (v failingVerifier) StoreCondition(context.Context, cluster.PeerID) (StoreCondition, error) {
	return StoreCondition{}, fault.New("ask a peer", v.kind, "a test")
}

// Gossip may be late to tell of an unverified disk, so it cannot replace a member's answer.
func TestRemovalAwaitsTheAnswersOfPresentMembers(t *testing.T) {
	nas := cluster.PeerID{1}
	for kind, mustWait := range map[fault.Kind]bool{fault.Unreachable: true, fault.Unsupported: false} {
		var membership Membership
		membership.Roster = roster.New(nas, []cluster.Member{{ID: nas}})
		membership.Verifier = failingVerifier{kind: kind}
		if hints, _ := membership.freshHints(t.Context(), cluster.PeerID{}); hints[nas].Surveying != mustWait {
			t.Errorf("%v: %+v", kind, hints[nas])
		}
	}
}

func TestRemovalDoesNotAskTheRemovedMember(t *testing.T) {
	stolen := cluster.PeerID{1}
	var membership Membership
	membership.Roster = roster.New(stolen, []cluster.Member{{ID: stolen}})
	membership.Verifier = failingVerifier{kind: fault.Unreachable}
	if hints, _ := membership.freshHints(t.Context(), stolen); len(hints) > 0 {
		t.Errorf("its report counts: %+v", hints)
	}
}
