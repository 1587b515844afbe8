package main

import (
	"slices"
	"testing"

	"dfs/cluster/people/nss"
)

func TestPeerAdmitsItsTaskGroupOrElseItsOwnUser(t *testing.T) {
	lab := func(string) []nss.Member {
		return []nss.Member{{Name: "ann", UID: 3000}, {Name: "owner", UID: 3001}, {Name: "nobody", UID: 99}}
	}

	for _, c := range []struct {
		peerUID int
		group   string
		want    []uint32
	}{
		{0, "lab", []uint32{3000}},
		{0, "", nil},
		{3001, "lab", []uint32{3001}},
	} {
		if got := admittedUsers(c.peerUID, 3001, c.group, lab); !slices.Equal(got, c.want) {
			t.Errorf("a peer of UID %d with the group %q admits %v, want %v", c.peerUID, c.group, got, c.want)
		}
	}
}
