package main

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestWhereTellsShardsFromReplicas(t *testing.T) {
	holders := []admin.Replica{{Peer: "a", State: "ok"}, {Peer: "b", State: "ok"}, {Peer: "c", State: "ok"}}
	replicated := admin.Extent{Replicas: holders[:2]}
	striped := admin.Extent{Replicas: holders, Data: 2}

	for _, c := range []struct {
		size     int64
		extents  []admin.Extent
		want     string
		wantNote bool
	}{
		{1 << 20, []admin.Extent{replicated}, "\tREPLICAS\n", true},
		{1 << 20, []admin.Extent{striped}, "\tSHARDS\n0\t0\t\ta, b, c; any 2 shards restore it\n", false},
		{1 << 20, []admin.Extent{striped, replicated}, "\tREPLICAS OR SHARDS\n", true},
		{100, []admin.Extent{replicated}, "\tREPLICAS\n", false},
	} {
		var out strings.Builder
		printWhere(&out, admin.Where{Size: c.size, Layout: admin.Layout{Data: 2, Parity: 1}, Extents: c.extents}, nil)

		if !strings.Contains(out.String(), c.want) {
			t.Errorf("got %q, want %q in it", &out, c.want)
		}
		if strings.Contains(out.String(), "an hour after the last write") != c.wantNote {
			t.Errorf("got %q, want the time of the conversion: %v", &out, c.wantNote)
		}
	}
}
