package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// damagedPeer is a peer with 12,000 damaged files. The last one of each part has a second range in the next part.
type damagedPeer struct {
	*admintest.Fake
	finalErr error
}

func (peer damagedPeer) FsckParts(_ context.Context, _ string, _ bool, send func(admin.FsckPart) error) error {
	var part admin.FsckPart
	for range 12 {
		for range 1000 {
			part.DamagedFiles++
			part.Damaged = append(part.Damaged, admin.DamagedFile{Path: "/\xff", Ranges: make([]admin.DamagedRange, 1)})
		}
		if err := send(part); err != nil {
			return err
		}
		part.Continues = true
		part.Damaged = part.Damaged[:1]
	}
	return peer.finalErr
}

func TestFsckCountsAndListsAllFiles(t *testing.T) {
	p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer { return damagedPeer{Fake: f} })
	code, out, stderr := p.runCtl(t, "fsck", p.mnt)
	headline, _, _ := strings.Cut(strings.ReplaceAll(out, ",", ""), "\n")
	if code != cli.Degraded || !strings.Contains(headline, "12000 files cannot") || !strings.Contains(stderr, "--all") {
		t.Errorf("%d %q %q", code, headline, stderr)
	}
	if !strings.Contains(stderr, "stays degraded as long as the trash or snapshots hold them") {
		t.Errorf("no advice: %q", stderr)
	}

	for flag, listed := range map[string]int{"--quick": 10_000, "--all": 12_000} {
		var doc admin.Fsck
		code, out, _ := p.runCtl(t, "fsck", p.mnt, "--json", flag)
		if err := json.Unmarshal([]byte(out), &doc); err != nil || code != cli.Degraded || doc.Schema != 1 ||
			len(doc.Damaged) != listed || doc.DamagedFiles != 12_000 || doc.More != (listed < 12_000) {
			t.Fatalf("%s: %d, %d of %d files (%v)", flag, code, len(doc.Damaged), doc.DamagedFiles, err)
		}
		if f := doc.Damaged[9999]; len(f.Ranges) != 2 || string(f.Name) != "/\xff" {
			t.Errorf("%s: %+v", flag, f)
		}
	}
}

func TestAbortedFsckPrintsNoResult(t *testing.T) {
	p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer {
		return damagedPeer{f, fault.New("map", fault.Corrupt, "rotten")}
	})
	if code, out, stderr := p.runCtl(t, "fsck", p.mnt); code == 0 || out != "" || !strings.Contains(stderr, "rotten") {
		t.Errorf("%d %.80q %q", code, out, stderr)
	}
}

func TestFsckProgressShowsTimeLeft(t *testing.T) {
	if got := formatFsckProgress(admin.FsckPart{Checked: 1 << 40, Total: 4 << 40}, time.Hour); !strings.Contains(got,
		"3h") {
		t.Error(got)
	}
}
