package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// selectList restricts the run to the tests that a file such as core.txt lists.
func (opts *options) selectList(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	var names []string
	opts.packages = nil
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) != 2 {
			return fmt.Errorf("%s: want a package and a test in the line %q", file, line)
		}
		k := testKey{fields[0], fields[1]}
		opts.listed = append(opts.listed, k)
		names = append(names, k.test)
		if !slices.Contains(opts.packages, k.pkg) {
			opts.packages = append(opts.packages, k.pkg)
		}
	}

	if len(names) == 0 {
		return fmt.Errorf("%s lists no test", file)
	}
	opts.run = "^(" + strings.Join(names, "|") + ")$"
	return nil
}

// failMissing fails the listed tests that have not ended. Otherwise a test would leave the list by being renamed.
func (t *runTotals) failMissing(listed []testKey, ended map[testKey]bool) {
	for _, k := range listed {
		if !ended[k] {
			t.fail(k.String()+": is listed, but did not run", "")
		}
	}
}

// failEmptySelection fails a pattern unless testedPackages has grown since before its run. go test only warns of a
// pattern that selects nothing.
func (t *runTotals) failEmptySelection(pattern string, before int) {
	if pattern != "" && t.testedPackages == before {
		t.fail(pattern+": selects no test", "")
	}
}
