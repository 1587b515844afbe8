package main

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/internal/cli"
)

func TestScrubCommandsReportPeerState(t *testing.T) {
	p := startFakePeer(t)
	for verb, want := range map[string]string{"start": "running", "status": "idle", "pause": "paused"} {
		code, out, stderr := p.runCtl(t, "scrub", verb, "--data", p.data)
		if code != 0 || p.fake.LastScrubVerb() != verb || !strings.Contains(out, want) ||
			!strings.Contains(out, "host-a") {
			t.Errorf("%s: %d %q %q", verb, code, out, stderr)
		}

		code, out, _ = p.runCtl(t, "scrub", verb, "--data", p.data, "--json")
		var doc admin.Scrub
		if err := json.Unmarshal([]byte(out), &doc); err != nil || code != 0 || doc.Schema != 1 ||
			doc.Peers[0].State != want || doc.Peers[0].Rotten != 2 {
			t.Errorf("%s: %d %v %s", verb, code, err, out)
		}
	}
}

func TestRepairStatusCountsBadReplicas(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "repair", "status", "--data", p.data)
	if code != 0 || !strings.HasPrefix(out, "nothing to repair\n") || stderr != "" {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Repair.BadReplicas = 3
		s.Repair.DamagedReplicas = 1
	})
	if _, out, _ = p.runCtl(t, "repair", "status", "--data", p.data); !strings.HasPrefix(out,
		"corrupt or missing replicas: 3, of which 1") {
		t.Errorf("%q", out)
	}

	_, out, _ = p.runCtl(t, "repair", "status", "--data", p.data, "--json")
	var doc struct {
		Schema int
		Repair admin.RepairStatus
		Peers  []admin.ScrubPeer
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil || doc.Schema != 1 || doc.Repair.BadReplicas != 3 ||
		len(doc.Peers) != 1 {
		t.Errorf("%v %s", err, out)
	}
}

func TestFsckListsDamagedFiles(t *testing.T) {
	p := startFakePeer(t)
	if code, out, stderr := p.runCtl(t, "fsck", p.mnt); code != 0 || !strings.Contains(out, "all can be read") {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	p.fake.SetDamaged(admin.DamagedFile{
		Path:   "/a\n.txt",
		Ino:    2,
		Ranges: []admin.DamagedRange{{Offset: 512, Bytes: 1024, State: "damaged"}},
	})
	code, out, _ := p.runCtl(t, "fsck", "--data", p.data)
	if code != cli.Degraded || !strings.Contains(out, `"/a\n.txt"`) || !strings.Contains(out, "512") {
		t.Errorf("%d %q", code, out)
	}

	code, out, _ = p.runCtl(t, "fsck", p.mnt+admintest.File, "--quick", "--json")
	var doc admin.Fsck
	if err := json.Unmarshal([]byte(out), &doc); err != nil || code != cli.Degraded || doc.Schema != 1 ||
		len(doc.Damaged) != 1 || doc.Path != admintest.File {
		t.Errorf("%d %v %s", code, err, out)
	}
}

func TestEventsCommandListsEvents(t *testing.T) {
	p := startFakePeer(t)
	if code, out, stderr := p.runCtl(t, "events", "--data", p.data); code != 0 ||
		!strings.Contains(out, "replica rotten") {
		t.Errorf("%d %q %q", code, out, stderr)
	}
}

func TestScrubTotalIsAtLeastBytesChecked(t *testing.T) {
	var out strings.Builder
	printScrub(&out, admin.Scrub{Peers: []admin.ScrubPeer{{Looked: 1e6}}})
	if !strings.Contains(out.String(), "1.0 MB of 1.0 MB") {
		t.Error(&out)
	}
}
