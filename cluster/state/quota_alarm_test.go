package state

import (
	"maps"
	"testing"
)

func TestQuotaAlarmAddsItsEventOnce(t *testing.T) {
	fx := newFixtureWithGenesis(t)
	full := QuotaAlarm{Reported: QuotaFull, NearlyFullAt: 5, FullAt: 6}
	raise := SetQuotaAlarm{Dir: 7, New: full, Event: ClusterEventNotice{Kind: "quota full"}}
	wantAlarms := func(want map[uint64]QuotaAlarm) {
		t.Helper()
		if got, err := fx.view().QuotaAlarms(); err != nil || !maps.Equal(got, want) {
			t.Errorf("got the alarms %v (%v), want %v", got, err, want)
		}
	}

	fx.mustApply(factProposal(1, 3, raise))
	if got := fx.applyEntry(factProposal(1, 4, raise))[0]; got[:2] == "ok" {
		t.Error("a second leader has raised the same alarm")
	}
	wantAlarms(map[uint64]QuotaAlarm{7: full})

	fx.mustApply(factProposal(1, 5, SetQuotaAlarm{Dir: 7, Old: full}))
	wantAlarms(nil)
	if events, err := fx.view().Notices(0); err != nil || len(events) != 1 || events[0].Kind != "quota full" {
		t.Errorf("got the events %v (%v), want one", events, err)
	}
}
