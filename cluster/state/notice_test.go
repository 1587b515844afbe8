package state

import "testing"

func TestOnlyNewestNoticesAreKept(t *testing.T) {
	l := newFixtureWithGenesis(t)
	for i := range uint64(EventsMax + 5) {
		l.mustApply(factProposal(1, 3+i, AddNotice{ClusterEventNotice{Time: int64(i), Kind: "disk"}}))
	}

	all, err := l.view().Notices(0)
	if err != nil || len(all) != EventsMax || all[0].Seq != 6 || all[0].Time != 5 ||
		all[EventsMax-1].Seq != EventsMax+5 {
		t.Fatalf("%d events, %v", len(all), err)
	}
	if all, err = l.view().Notices(EventsMax + 4); err != nil || len(all) != 1 {
		t.Errorf("%v, %v", all, err)
	}
}
