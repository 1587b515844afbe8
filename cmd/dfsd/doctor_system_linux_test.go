package main

import (
	"strings"
	"testing"
	"testing/fstest"

	"dfs/cluster/suspend"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
	"dfs/net/mountinfo"
)

func TestDoctorNamesPathsThatTimeshiftRollsBack(t *testing.T) {
	mounts := []mountinfo.Mount{
		{Point: "/", Root: "/@", Type: "btrfs"},
		{Point: "/home", Root: "/@home", Type: "btrfs"},
		{Point: "/srv/dfs", Root: "/@dfs", Type: "btrfs"},
	}
	service := peerconf.Config{Data: "/var/lib/dfs", Mount: "/dfs"}
	userPeer := peerconf.Config{Data: "/home/ann/.local/share/dfs", Mount: "/home/ann/dfs"}

	for _, tc := range []struct {
		settings string
		cfg      peerconf.Config
		want     string
	}{
		{`"btrfs_mode": "false", "exclude": ["/var/lib/df"]`, service, "/var/lib/dfs and /dfs"},
		{`"exclude": ["/var/lib/dfs/***"]`, service, "/dfs"},
		{`"exclude": ["/var/lib/dfs/***", "/dfs/"]`, service, ""},
		{``, userPeer, ""},
		{`"exclude": ["+ /home/ann/.**"]`, userPeer, userPeer.Data},
		{`"btrfs_mode": "true", "exclude": ["/var/lib/dfs/***"]`, service, service.Data},
		{`"btrfs_mode": "true"`, peerconf.Config{Data: "/srv/dfs"}, ""},
		{`"btrfs_mode": "true"`, userPeer, ""},
		{`"btrfs_mode": "true", "include_btrfs_home_for_backup": "true"`, userPeer, userPeer.Data},
	} {
		root := fstest.MapFS{"etc/timeshift/timeshift.json": {Data: []byte("{" + tc.settings + "}")}}
		results := checkTimeshift(root, mounts, tc.cfg)
		if _, got, _ := strings.Cut(results[0].Problem, "roll back "); got != tc.want {
			t.Errorf("%s: %+v, want %q", tc.settings, results, tc.want)
		}
	}
}

func TestSpareNeedsTheScriptForNetworkManager(t *testing.T) {
	root := fstest.MapFS{"run/NetworkManager": {}}
	spare := peerconf.Config{Vote: cluster.VoteSpare}
	withoutScript := checkNetworkManager(root, spare)[0]
	root["usr/lib/"+suspend.NetworkScriptPath] = &fstest.MapFile{}
	if withScript := checkNetworkManager(root, spare)[0]; withoutScript.OK || !withScript.OK {
		t.Errorf("%+v, and with the script %+v", withoutScript, withScript)
	}
}
