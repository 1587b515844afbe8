package driveadmin

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestAuditRecordsAreTruncatedToFitNotices(t *testing.T) {
	long := strings.Repeat("ä", 200)
	for _, a := range []admin.Act{
		{Who: "alice (1000)", What: "peer remove", On: "host-b", Result: admin.Done, Peer: "host-a"},
		{Who: "root (0)", What: "rebalance stop", Result: "refused"},
		{Who: "a\tb", What: "x", On: "y", Result: "z"},
		{Who: long, What: long, On: long, Result: long},
	} {
		text := encodeAct(a)
		if len(text) > 256 || strings.Count(text, "\t") != 4 {
			t.Errorf("%d bytes: %q", len(text), text)
		}
		got := decodeAct(text)
		for _, f := range [][2]string{
			{got.Who, a.Who},
			{got.What, a.What},
			{got.On, a.On},
			{got.Result, a.Result},
			{got.Peer, a.Peer},
		} {
			want := strings.ReplaceAll(f[1], "\t", " ")
			begin, cut := strings.CutSuffix(f[0], "…")
			if f[0] != want && (len(want) <= 44 || !cut || !strings.HasPrefix(want, begin)) {
				t.Errorf("%q became %q", want, f[0])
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
	for _, c := range []struct{ on, result, logged, why string }{
		{"/secret", admin.Done, "a path", admin.Done},
		{"/secret", "\"/secret\": not found", "a path", "refused"},
		{"host-b", "it is the last admin", "host-b", "it is the last admin"},
	} {
		if on, why := redactAct(admin.Act{On: c.on, Result: c.result}); on != c.logged || why != c.why {
			t.Errorf("%+v: the log has %q and %q", c, on, why)
		}
	}
}
