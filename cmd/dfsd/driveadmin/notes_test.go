package driveadmin

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/cluster"
)

func TestSimilarZoneNamesGetANote(t *testing.T) {
	for zones, want := range map[string]int{
		"Cellar,attic,cellar":     1,
		"cellar,cellar\r":         1,
		"living room,Living-Room": 1,
		"B\u00fcro,Bu\u0308ro":    1,
		"a,A,b,B":                 2,
		"cellar,cellar,,":         0,
		"room1,room2":             0,
	} {
		var v cluster.View
		for zone := range strings.SplitSeq(zones, ",") {
			v.Peers = append(v.Peers, cluster.Peer{Member: cluster.Member{Zone: zone}})
		}
		if got := similarZonesNote(v); strings.Count(got, "count as two") != want {
			t.Errorf("%q: %q", zones, got)
		}
	}
}

func TestStatusNamesOldMetadataSetAside(t *testing.T) {
	data := t.TempDir()
	if note := oldMetadataNote(data); note != "" {
		t.Error(note)
	}

	aside := filepath.Join(data, "aside")
	if err := os.MkdirAll(filepath.Join(aside, "epoch-0"), 0o700); err != nil {
		t.Fatal(err)
	}
	if note := oldMetadataNote(data); !strings.Contains(note, "delete "+aside+" to") {
		t.Error(note)
	}
}
