package driveadmin

import (
	"maps"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/meta"
)

// layoutTally counts the files and directories whose layouts still differ from top after a conversion.
type layoutTally struct {
	top       placement.Layout
	counts    admin.UnchangedLayouts
	differing map[string]bool // the settings of top that some of them lack
}

// add counts a file or directory that has the layout l after the conversion.
func (t *layoutTally) add(typ meta.InodeType, l placement.Layout) {
	if l == t.top {
		return
	}
	if l != withRedundancyOf(t.top, l) {
		t.counts.Linked++
	}

	own := unconvertedSettings(l)
	differs := false
	for _, setting := range unconvertedSettings(t.top) {
		if !slices.Contains(own, setting) {
			t.differing[setting] = true
			differs = true
		}
	}

	switch {
	case differs && typ == meta.Dir:
		t.counts.Dirs++
	case differs:
		t.counts.Files++
	}
}

func (t *layoutTally) report(unlistedDirs int) admin.UnchangedLayouts {
	report := t.counts
	report.Settings = strings.Join(slices.Sorted(maps.Keys(t.differing)), ",")
	report.Unlisted = unlistedDirs
	return report
}

// unconvertedSettings returns the settings of l that a conversion does not change, each as KEY=VALUE.
func unconvertedSettings(l placement.Layout) []string {
	l.Zones = 0
	settings := strings.Split(l.String(), ",")[1:] // the first one has the copies or shards
	if !l.CommitClose {
		settings = append(settings, "commit=auto")
	}
	return settings
}
