package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// testRunner builds and runs the tests of packages, with switches at their syncs.
type testRunner struct {
	dir     string          // has the overlay and the programs
	passing map[string]bool // tests that have passed with all syncs
}

func newTestRunner(dir string, files map[string][]byte) (*testRunner, error) {
	t := &testRunner{dir, map[string]bool{}}
	replace := map[string]string{}
	for name, source := range files {
		replace[name] = t.path(name)
		if err := os.WriteFile(t.path(name), source, 0o600); err != nil {
			return nil, err
		}
	}
	overlay, _ := json.Marshal(map[string]any{"Replace": replace}) // plain data
	return t, os.WriteFile(t.path("overlay"), overlay, 0o600)
}

func (t *testRunner) path(name string) string { return filepath.Join(t.dir, url.PathEscape(name)) }

// homesPkg has the tests of whole peers.
const homesPkg = "integration/home"

// findFailingTest returns a test that needs a sync, or "". It tries the likely and cheap ones first.
func (t *testRunner) findFailingTest(s syncSite, homes string) (failed string, err error) {
	for _, try := range []struct{ pkg, pattern string }{
		{s.dir, "^Test.*PowerCut"}, {s.dir, "^Test"}, {homesPkg, homes},
	} {
		if failed == "" && err == nil && try.pattern != "" {
			failed, err = t.runWithoutSync(s, try.pkg, try.pattern)
		}
	}
	return failed, err
}

// failure finds the name of a test that has failed, or has run out of time.
var failure = regexp.MustCompile(`(?m)^(?:--- FAIL: |\trunning tests:\s+)(Test\w+)`)

// runWithoutSync returns a test of a package that fails without a sync, and passes with it. It returns "" if all pass.
func (t *testRunner) runWithoutSync(s syncSite, pkg, pattern string) (string, error) {
	program := t.path(pkg + ".test")
	if _, err := os.Stat(program); err != nil {
		build := exec.Command("go", "test", "-c", "-vet=off", "-overlay", t.path("overlay"), "-o", program, "./"+pkg)
		if out, err := build.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build the tests of %s: %w\n%s", pkg, err, out)
		}
	}

	run := func(removed, pattern string) ([]byte, error) {
		cmd := exec.Command(program, "-test.failfast", "-test.timeout=5m", "-test.run="+pattern)
		cmd.Dir = pkg
		cmd.Env = append(os.Environ(), switchName+"="+removed)
		return cmd.CombinedOutput()
	}

	out, err := run(s.name, pattern)
	if pkg == homesPkg && strings.Contains(string(out), "no tests to run") {
		return "", fmt.Errorf("%s selects no test in %s", pattern, pkg)
	}
	if err == nil || errors.Is(err, os.ErrNotExist) { // a package without tests has no program
		return "", nil
	}
	found := failure.FindSubmatch(out)
	if found == nil {
		return "", fmt.Errorf("the tests of %s: %w\n%s", pkg, err, out)
	}

	name := fmt.Sprintf("%s in %s", found[1], pkg)
	if !t.passing[name] {
		if out, err := run("", fmt.Sprintf("^%s$", found[1])); err != nil {
			return "", fmt.Errorf("%s also fails with the sync:\n%s", name, out)
		}
		t.passing[name] = true
	}
	return name, nil
}
