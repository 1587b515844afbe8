package main

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestRecoveryPreviewSaysSinceWhenChangesAreMissing(t *testing.T) {
	written := time.Now().Add(-73 * time.Hour)
	for since, writtenAt := range map[string]*time.Time{
		written.Format(time.DateTime) + " (3 days ago)": &written,
		"entry 7, whose time is unknown,":               nil,
	} {
		var text strings.Builder
		printRecovery(&text,
			admin.Recovery{Peer: "host-b", Index: 7, Written: writtenAt, Unreachable: []string{"host-a"}})
		out := text.String()
		if !strings.Contains(out, "since "+since+" are missing") || strings.Contains(out, "all data") {
			t.Errorf("since %s:\n%s", since, out)
		}
	}
}

func TestRecoveryWarnsOfALateSync(t *testing.T) {
	for _, r := range []admin.Recovery{{}, {LateSync: true}, {LateSync: true, Begun: true}} {
		var b strings.Builder
		printRecovery(&b, r)
		if strings.Contains(b.String(), "may be missing") != r.LateSync {
			t.Errorf("%+v:\n%s", r, &b)
		}
	}
}
