package state

import "testing"

func TestOnlyNewestNoticesAreKept(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	for i := range uint64(EventsMax + 5) {
		fx.mustApply(factProposal(1, 3+i, AddNotice{ClusterEventNotice{Time: int64(i), Kind: "disk"}}))
	}

	notices, err := fx.view().Notices(0)
	if err != nil || len(notices) != EventsMax || notices[0].Seq != 6 || notices[0].Time != 5 ||
		notices[EventsMax-1].Seq != EventsMax+5 {
		t.Fatalf("%d events, %v", len(notices), err)
	}
	if notices, err = fx.view().Notices(EventsMax + 4); err != nil || len(notices) != 1 {
		t.Errorf("%v, %v", notices, err)
	}
}
