package fuse

import (
	"slices"
	"testing"
)

func TestGroupsCountOnlyForThreadsOwnUser(t *testing.T) {
	const status = "Name:\tsmbd\nUid:\t0\t0\t0\t1000\nGid:\t0\t0\t0\t1000\nGroups:\t27 4000 \n"

	if got, want := parseGroups(status, 1000), []uint32{27, 4000}; !slices.Equal(got, want) {
		t.Errorf("groups of its user: got %v, want %v", got, want)
	}
	if got := parseGroups(status, 1001); got != nil {
		t.Errorf("groups of another user: got %v, want none", got)
	}
}
