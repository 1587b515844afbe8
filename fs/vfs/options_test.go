package vfs

import (
	"slices"
	"testing"
)

func TestMissingPartsListsOnlyRequiredOptions(t *testing.T) {
	opts := Options{CutOff: func() error { return nil }}
	missing := opts.missingParts()
	for name, want := range map[string]bool{"DiskAway": true, "CutOff": false, "Delegations": false, "Now": false} {
		if got := slices.Contains(missing, name); got != want {
			t.Errorf("%s is reported as missing: %v, want %v", name, got, want)
		}
	}
}
