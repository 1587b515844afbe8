package upkeep

import (
	"slices"
	"testing"
)

func TestSweepIsDueAfterSessionAndLogChanges(t *testing.T) {
	var schedule sweepSchedule
	var passes []int
	for hour := range 100 {
		session, index := uint64(1), uint64(1+min(hour, 20))
		if hour >= 10 {
			session = 2
		}
		if schedule.checkDue([]uint64{session}, index) {
			passes = append(passes, hour)
			if hour != 10 { // that pass fails
				schedule.notePass()
			}
		}
	}
	if want := []int{0, 1, 10, 11, 12, 36}; !slices.Equal(passes, want) {
		t.Errorf("passes in the hours %v, want %v", passes, want)
	}
}
