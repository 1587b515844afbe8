package driveadmin

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestAuditRecordsAreTruncatedToFitNotices(t *testing.T) {
	long := strings.Repeat("ä", 200)
	for _, act := range []admin.Act{
		{Who: "alice (1000)", What: "peer remove", On: "host-b", Result: admin.Done, Peer: "host-a"},
		{Who: "root (0)", What: "rebalance stop", Result: "refused"},
		{Who: "a\tb", What: "x", On: "y", Result: "z"},
		{Who: long, What: long, On: long, Result: long},
	} {
		text := encodeAct(act)
		if len(text) > 256 || strings.Count(text, "\t") != 4 {
			t.Errorf("%d bytes: %q", len(text), text)
		}
		got := decodeAct(text)
		for _, field := range [][2]string{
			{got.Who, act.Who},
			{got.What, act.What},
			{got.On, act.On},
			{got.Result, act.Result},
			{got.Peer, act.Peer},
		} {
			want := strings.ReplaceAll(field[1], "\t", " ")
			prefix, wasCut := strings.CutSuffix(field[0], "…")
			if field[0] != want && (len(want) <= 44 || !wasCut || !strings.HasPrefix(want, prefix)) {
				t.Errorf("%q became %q", want, field[0])
			}
		}
	}

	if got := decodeAct("from a later version"); got.Who != "from a later version" {
		t.Errorf("%+v", got)
	}
}

// A refusal is whole where the other fields leave room, and otherwise ends with a whole word.
func TestAuditedRefusalIsCutAtWordBoundary(t *testing.T) {
	refused := admin.Act{
		Who:    "ann (1000)",
		What:   "peer role reader",
		On:     "host-a",
		Peer:   "host-a",
		Result: "this peer has the role user, and only an admin may do that: permission denied",
	}
	if got := decodeAct(encodeAct(refused)); got.Result != refused.Result {
		t.Errorf("%q", got.Result)
	}

	refused.Result = strings.Repeat("word ", 60)
	if got := decodeAct(encodeAct(refused)); !strings.HasSuffix(got.Result, " word…") {
		t.Errorf("%q", got.Result)
	}
}

// The daemon's log names no files.
func TestAuditLogRedactsPaths(t *testing.T) {
	for _, c := range []struct{ on, result, wantOn, wantResult string }{
		{"/secret", admin.Done, "a path", admin.Done},
		{"/secret", "\"/secret\": not found", "a path", "refused"},
		{"host-b", "it is the last admin", "host-b", "it is the last admin"},
	} {
		if gotOn, gotResult := redactAct(admin.Act{On: c.on, Result: c.result}); gotOn != c.wantOn ||
			gotResult != c.wantResult {
			t.Errorf("%+v: the log has %q and %q", c, gotOn, gotResult)
		}
	}
}
