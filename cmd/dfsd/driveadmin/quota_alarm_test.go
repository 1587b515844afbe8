package driveadmin

import (
	"slices"
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/fs/meta"
)

// alarmSimulator applies the changes of quotaAlarmChanges as the state does.
type alarmSimulator struct {
	alarms map[uint64]state.QuotaAlarm
	now    time.Time
}

func newAlarmSimulator() *alarmSimulator {
	return &alarmSimulator{map[uint64]state.QuotaAlarm{}, time.Unix(1e9, 0)}
}

// check returns the kinds of the events of one check.
func (s *alarmSimulator) check(quotas ...meta.Quota) (kinds string) {
	for _, change := range quotaAlarmChanges(quotas, s.alarms, s.now) {
		s.alarms[change.Dir] = change.New
		if change.New == (state.QuotaAlarm{}) {
			delete(s.alarms, change.Dir)
		}
		kinds += change.Event.Kind
	}
	return kinds
}

func quotaOfHundredFiles(dir meta.Ino, files int64) meta.Quota {
	return meta.Quota{Dir: dir, Files: files, MaxFiles: 100, MaxBytes: meta.NoLimit}
}

func TestQuotaEventsRepeatOnlyAfterLowUseAndADay(t *testing.T) {
	const nearly, full = "quota nearly full", "quota full"
	type step struct {
		hoursLater time.Duration
		percent    int64
		want       string
	}

	for name, steps := range map[string][]step{
		"both stages on one day": {{0, 89, ""}, {0, 90, nearly}, {0, 99, ""}, {0, 100, full}, {0, 120, ""}},
		"full at once":           {{0, 100, full}, {0, 95, ""}, {0, 0, ""}, {1, 95, ""}},
		"stays full":             {{0, 100, full}, {100, 100, ""}},
		"falls only to 80":       {{0, 100, full}, {30, 80, ""}, {30, 90, ""}, {30, 100, ""}},
		"falls below 80":         {{0, 100, full}, {30, 79, ""}, {0, 90, nearly}, {0, 100, full}},
		"refills within the day": {{0, 100, full}, {1, 0, ""}, {1, 100, ""}, {21, 100, ""}, {1, 100, full}},
		"refills further":        {{0, 90, nearly}, {1, 0, ""}, {1, 90, ""}, {0, 100, full}},
		"clock was years ahead":  {{0, 90, nearly}, {-20000, 0, ""}, {0, 90, nearly}},
	} {
		sim := newAlarmSimulator()
		for i, s := range steps {
			sim.now = sim.now.Add(s.hoursLater * time.Hour)
			if got := sim.check(quotaOfHundredFiles(7, s.percent)); got != s.want {
				t.Errorf("%s, step %d: got the event %q, want %q", name, i, got, s.want)
			}
		}
	}
}

func TestQuotaIsFullOnceLargeWritesFail(t *testing.T) {
	const none = meta.NoLimit
	for _, c := range []struct {
		quota meta.Quota
		want  string
	}{
		{meta.Quota{Bytes: 1907 << 20, MaxBytes: 2e9, MaxFiles: none}, "quota full"},
		{meta.Quota{Bytes: 1906 << 20, MaxBytes: 2e9, MaxFiles: none}, "quota nearly full"},
		{meta.Quota{Bytes: 980 << 10, MaxBytes: 1000 << 10, MaxFiles: none}, "quota nearly full"},
		{meta.Quota{Bytes: 9728, MaxBytes: 10000, MaxFiles: none}, "quota full"},
		{meta.Quota{Bytes: 1 << 20, MaxBytes: 1 << 20, Files: 9, MaxFiles: 10}, "quota full"},
		{meta.Quota{Bytes: 1 << 40, MaxBytes: none, Files: 1, MaxFiles: 10}, ""},
		{meta.Quota{Bytes: 512, MaxBytes: 0, MaxFiles: none}, "quota full"},
		{meta.Quota{MaxBytes: 0, MaxFiles: 0}, ""},
	} {
		if got := newAlarmSimulator().check(c.quota); got != c.want {
			t.Errorf("%+v: got the event %q, want %q", c.quota, got, c.want)
		}
	}
}

func TestEachCheckReportsOneQuota(t *testing.T) {
	sim := newAlarmSimulator()

	var got []string
	for range 3 {
		got = append(got, sim.check(quotaOfHundredFiles(7, 100), quotaOfHundredFiles(8, 90)))
	}

	if want := []string{"quota full", "quota nearly full", ""}; !slices.Equal(got, want) {
		t.Errorf("got the events %q, want %q", got, want)
	}
}

func TestAlarmOfRemovedQuotaIsDeletedAfterADay(t *testing.T) {
	sim := newAlarmSimulator()
	sim.check(quotaOfHundredFiles(7, 100))

	sim.check()
	if len(sim.alarms) != 1 {
		t.Errorf("got the alarms %v right after the removal, want one", sim.alarms)
	}

	sim.now = sim.now.Add(quotaEventPause)
	sim.check()
	if len(sim.alarms) != 0 {
		t.Errorf("got the alarms %v after a day, want none", sim.alarms)
	}
}
