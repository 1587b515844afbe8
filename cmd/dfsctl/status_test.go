package main

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestStatusPromisesNoImpossibleRepair(t *testing.T) {
	now := time.Now()
	since := now.Add(-time.Hour)
	for _, due := range []time.Time{since, now.Add(time.Hour)} {
		var out strings.Builder
		printAbsence(&out, admin.PeerStatus{Name: "b", AwaySince: &since, RepairAt: &due, RepairProblem: "no room"},
			now)
		if want := "b has been offline for 1h0m0s; no room\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}

func TestStatusHeadlineReportsFullDrive(t *testing.T) {
	for _, health := range []string{admin.Healthy, admin.Degraded} {
		var out strings.Builder
		printStatus(&out, admin.Status{Cluster: admin.ClusterStatus{Name: "otter", Health: health, Full: true}})
		first, _, _ := strings.Cut(out.String(), "\n")
		if !strings.HasPrefix(first, "otter is full") || !strings.Contains(first, health) {
			t.Error(first)
		}
	}
}

func TestPeersAreListedByName(t *testing.T) {
	var out strings.Builder
	peers := []admin.PeerStatus{{Name: "pc-10"}, {Name: "Zoe"}, {Name: "pc-2"}, {Name: "a"}}
	printPeers(&out, admin.Status{Peers: peers})

	var names []string
	for line := range strings.Lines(out.String()) {
		names = append(names, strings.Fields(line)[0])
	}
	if got := strings.Join(names, " "); got != "PEER a pc-2 pc-10 Zoe" {
		t.Error(got)
	}
}

func TestStatusDoesNotCallALiveLaptopSilent(t *testing.T) {
	for laptopState, want := range map[string]string{
		"alive": "only machines without data or a vote answer;",
		"dead":  "no other machine answers;",
	} {
		status := admin.Status{
			Self: admin.SelfStatus{ID: "desktop", Advice: admin.NewAddressesAdvice},
			Peers: []admin.PeerStatus{
				{ID: "desktop", State: "alive", NoStore: true},
				{ID: "laptop", State: laptopState, NoStore: true},
				{ID: "server", State: "dead", Voter: true},
			},
		}

		var out strings.Builder
		printStatus(&out, status)

		if got := out.String(); !strings.Contains(got, want) || !strings.Contains(got, admin.NewAddressesAdvice) {
			t.Errorf("the laptop is %s: got %q, want %q and the advice", laptopState, got, want)
		}
	}
}
