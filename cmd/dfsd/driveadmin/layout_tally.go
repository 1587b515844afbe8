package driveadmin

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/meta"
)

// sparedListMax limits the spared directories that a report names.
const sparedListMax = 1000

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

// addSpared lists a subdirectory that keeps its safer layout l.
func (t *layoutTally) addSpared(path string, l placement.Layout) {
	if len(t.counts.Spared) == sparedListMax {
		t.counts.MoreSpared++
		return
	}
	t.counts.Spared = append(t.counts.Spared, admin.SparedDir{Path: admin.Path(path), Layout: l.String()})
}

func (t *layoutTally) report(unlistedDirs int) admin.UnchangedLayouts {
	report := t.counts
	report.Settings = strings.Join(slices.Sorted(maps.Keys(t.differing)), ",")
	report.Unlisted = unlistedDirs
	slices.SortFunc(report.Spared, func(a, b admin.SparedDir) int { return cmp.Compare(a.Path, b.Path) })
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
