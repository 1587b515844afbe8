package main

import (
	_ "embed"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"dfs/net/testenv"
)

//go:embed skips.txt
var acceptedSkips string

// skippedTest is a test that did not run to its end.
type skippedTest struct{ name, why string }

// isAccepted reports whether CI accepts the skip.
func (s skippedTest) isAccepted() bool {
	if !testenv.All() && strings.HasSuffix(s.why, testenv.ForAll) {
		return true
	}
	for line := range strings.Lines(acceptedSkips) {
		name, why, ok := strings.Cut(strings.TrimSpace(line), " ")
		if ok && strings.HasPrefix(s.name, "dfs/"+name) && strings.Contains(s.why, why) {
			return true
		}
	}
	return false
}

var logged = regexp.MustCompile(`(?m)^\s+\S+\.go:\d+: (.*)$`)

// skipReason returns the message of a skip, which is the last that the test has logged.
func skipReason(output string) string {
	if all := logged.FindAllStringSubmatch(output, -1); all != nil {
		return all[len(all)-1][1]
	}
	return strings.TrimSpace(output)
}

func (t *runTotals) skip(name, output string) {
	s := skippedTest{name, skipReason(output)}
	if t.ci && !s.isAccepted() {
		t.fail(name+": skipped for a reason that integration/tally/skips.txt does not list", output)
		return
	}
	t.skips = append(t.skips, s)
}

// otherTier matches the reason of a test that another target of make runs.
var otherTier = regexp.MustCompile(`(make [a-z-]+) runs it$`)

// printSkips prints one line for each reason, because a machine without FUSE skips hundreds of tests. The tests of
// other tiers share one line.
func (t *runTotals) printSkips() {
	const named = 3
	byReason := map[string][]string{}
	byTarget := map[string]int{}
	for _, s := range t.skips {
		if found := otherTier.FindStringSubmatch(s.why); found != nil {
			byTarget[found[1]]++
		} else {
			byReason[s.why] = append(byReason[s.why], strings.TrimPrefix(s.name, "dfs/"))
		}
	}

	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		names := byReason[why]
		more := ""
		slices.Sort(names)
		if len(names) > named {
			names, more = names[:named], fmt.Sprintf(" and %d more", len(names)-named)
		}
		fmt.Fprintf(t.out, "skipped (%s) %s%s\n", why, strings.Join(names, ", "), more)
	}

	var tiers []string
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		tiers = append(tiers, fmt.Sprintf("%d for %s", byTarget[target], target))
	}
	if t.short {
		tiers = append(tiers, "most seeds and most tests of whole clusters")
	}
	if len(tiers) > 0 {
		fmt.Fprintln(t.out, "left to other tiers:", strings.Join(tiers, ", "))
	}
}
