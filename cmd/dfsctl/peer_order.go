package main

import (
	"regexp"
	"slices"
	"strings"

	"dfs/cluster/admin"
)

// sortPeers returns a copy of peers in the order of their names, with pc-2 before pc-10.
func sortPeers(peers []admin.PeerStatus) []admin.PeerStatus {
	return slices.SortedStableFunc(slices.Values(peers), func(a, b admin.PeerStatus) int {
		return strings.Compare(sortKey(a.Name), sortKey(b.Name))
	})
}

var digitRun = regexp.MustCompile(`\d+`)

// sortKey returns a name in lower case, with all its numbers padded to one width.
func sortKey(name string) string {
	const width = 20
	return digitRun.ReplaceAllStringFunc(strings.ToLower(name), func(number string) string {
		return strings.Repeat("0", max(0, width-len(number))) + number
	})
}
