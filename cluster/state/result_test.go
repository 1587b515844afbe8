package state

import (
	"bytes"
	"testing"

	"dfs/net/fault"
)

func TestResultsAreTheSameForAllCompilers(t *testing.T) {
	for detail, want := range map[string]string{
		"\"ä\u1c8a\U0001fae9\" \xff": `"ä\u1c8a\U0001fae9"` + " \xff", // as Go 1.27 and 1.26 quote
		"bare \U0001fae9":            "bare \U0001fae9",
	} {
		got := EncodeResult(nil, fault.New("name", fault.Exist, "%s", detail))
		if !bytes.HasSuffix(got, []byte(want)) {
			t.Errorf("%+q does not end with %+q", got, want)
		}
	}
}
