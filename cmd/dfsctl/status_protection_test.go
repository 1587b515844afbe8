package main

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestStatusNamesMissingProtection(t *testing.T) {
	p := startFakePeer(t)
	checkAdvice := func(missing bool) {
		t.Helper()
		code, out, _ := p.runCtl(t, "status", "--data", p.data)
		for text, want := range map[string]bool{
			"for another copy":                    missing,
			"dfsctl snapshot schedule":            missing,
			"dfsctl backup run":                   missing,
			"warning: a backup by nas has failed": !missing,
		} {
			if code != 0 || strings.Contains(out, text) != want {
				t.Errorf("exit code %d; want %q: %v\n%s", code, text, want, out)
			}
		}
	}

	p.fake.ChangeStatus(func(s *admin.Status) { s.Cluster.Copies = 1 })
	checkAdvice(true)

	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Cluster.Copies = 2
		s.Snapshots.Schedules = 1
		s.Backups = []admin.BackupStatus{{Peer: "nas", State: admin.BackupFailed, Failures: 2}}
	})
	checkAdvice(false)
}

func TestSuggestedCommandsCanBePasted(t *testing.T) {
	t.Setenv("SUDO_USER", "ann")
	for byRoot, want := range map[bool]string{true: ": sudo dfsctl ", false: ": dfsctl "} {
		var out strings.Builder
		printProtectionAdvice(&out,
			admin.Status{Self: admin.SelfStatus{Ready: true, ByRoot: byRoot, Mount: "/our drive"}})
		if strings.Count(out.String(), want) != 3 || !strings.Contains(out.String(), "run '/our drive' --to") {
			t.Errorf("want %q in\n%s", want, &out)
		}
	}
}
