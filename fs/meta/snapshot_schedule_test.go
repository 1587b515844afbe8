package meta

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

func TestParseSchedule(t *testing.T) {
	for text, want := range map[string]string{
		"hourly=24,daily=7": "hourly=24,daily=7", " Monthly = 12, WEEKLY=4 ": "weekly=4,monthly=12",
		"daily=7 hourly=0,": "daily=7", "OFF": "off", "daily=0": "off",
		"": "", ",": "", "daily": "", "daily=": "", "daily=-1": "", "daily=7d": "", "daily=1001": "", "yearly=1": "",
		"daily=1,daily=2": "", "off,daily=1": "", "daily==1": "", "24": "", "none": "", "daily=none": "",
		"When-Full = delete daily=1": "daily=1,when-full=delete", "daily=1,when-full=keep,weekly=2": "daily=1,weekly=2",
		"when-full=delete": "", "off,when-full=delete": "", "daily=1,when-full=": "", "daily=1,when-full=yes": "",
		"daily=1,when-full=delete,when-full=keep": "", "daily=1when-full=delete": "",
	} {
		schedule, err := ParseSchedule(text)
		if (want == "" && !errors.Is(err, fault.Invalid)) || (want != "" && (err != nil || schedule.Text() != want)) {
			t.Errorf("%q is %v, %v", text, schedule, err)
		}
	}
}

// checkScheduleRoundTrip checks any text, for FuzzOp.
func checkScheduleRoundTrip(t *testing.T, text string) {
	schedule, _ := ParseSchedule(text)
	if reparsed, err := ParseSchedule(schedule.Text()); err != nil || reparsed != schedule {
		t.Fatalf("%q is %v, and then %v, %v", text, schedule, reparsed, err)
	}
}
