package meta

import (
	"errors"
	"testing"

	"dfs/net/fault"
)

func TestRetentionAsPeopleWriteIt(t *testing.T) {
	for text, want := range map[string]string{
		"hourly=24,daily=7": "hourly=24,daily=7", " Monthly = 12, WEEKLY=4 ": "weekly=4,monthly=12",
		"daily=7 hourly=0,": "daily=7", "OFF": "off", "daily=0": "off",
		"": "", ",": "", "daily": "", "daily=": "", "daily=-1": "", "daily=7d": "", "daily=1001": "", "yearly=1": "",
		"daily=1,daily=2": "", "off,daily=1": "", "daily==1": "", "24": "", "none": "", "daily=none": "",
	} {
		r, err := ParseRetention(text)
		if want == "" && !errors.Is(err, fault.Invalid) || want != "" && (err != nil || r.String() != want) {
			t.Errorf("%q is %v, %v", text, r, err)
		}
	}
}

// retentionReadsBack checks any text, for FuzzOp.
func retentionReadsBack(t *testing.T, text string) {
	r, _ := ParseRetention(text)
	if again, err := ParseRetention(r.String()); err != nil || again != r {
		t.Fatalf("%q is %v, and then %v, %v", text, r, again, err)
	}
}
