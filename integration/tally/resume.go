package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// wholePackage stands for a test's name in the record of a package that has passed.
const wholePackage = "all"

// resume tests one package after the other. It notes in the file o.resume which tests and packages have passed, each
// with the fingerprint of its sources, and leaves out those that the file has already.
func resume(ctx context.Context, t *totals, o options, packages []string) error {
	record, err := os.OpenFile(o.resume, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer record.Close()
	earlier, err := io.ReadAll(record)
	if err != nil {
		return err
	}
	for _, pkg := range packages {
		sum, err := fingerprint(ctx, pkg)
		if err != nil {
			return err
		}
		prefix := sum + " " + pkg + " "
		o.omit = nil
		for line := range strings.Lines(string(earlier)) {
			if name, ok := strings.CutPrefix(line, prefix); ok {
				o.omit = append(o.omit, strings.TrimSpace(name))
			}
		}
		if slices.Contains(o.omit, wholePackage) {
			t.progress.see(event{Action: "skip", Package: pkg})
			continue
		}
		t.succeeded = func(name string) {
			if _, err := fmt.Fprintln(record, prefix+name); err != nil {
				t.fail(o.resume, err.Error()+"\n")
			}
		}
		failed := t.failed
		testGroup(ctx, t, o, []string{pkg})
		if t.failed == failed && ctx.Err() == nil {
			t.succeeded(wholePackage)
		} else if !t.hasFailedTest(pkg) && ctx.Err() == nil { // no single test is to blame, so all must run again
			if err := forget(o.resume, prefix); err != nil {
				return err
			}
		}
	}
	if len(earlier) > 0 {
		fmt.Fprintf(t.out, "left out: tests that have passed with the same sources; remove %s to run them\n", o.resume)
	}
	return nil
}

func (t *totals) hasFailedTest(pkg string) bool {
	return slices.ContainsFunc(t.failures, func(name string) bool { return strings.HasPrefix(name, pkg+".") })
}

// forget removes the lines with a prefix from a file.
func forget(file, prefix string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Collect(strings.Lines(string(text))),
		func(line string) bool { return strings.HasPrefix(line, prefix) })
	return os.WriteFile(file, []byte(strings.Join(kept, "")), 0o644)
}

// fingerprint returns a sum of what the tests of a package are made of: their files and test data, the packages that
// they import, the programs that they build, and the versions of Go and of the modules.
func fingerprint(ctx context.Context, pkg string) (string, error) {
	const files = `{{if and .Module .Module.Main}}{{$d := .Dir}}{{.Module.GoMod}}
{{$d}}/testdata
{{range .GoFiles}}{{$d}}/{{.}}
{{end}}{{range .IgnoredGoFiles}}{{$d}}/{{.}}
{{end}}{{range .SFiles}}{{$d}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$d}}/{{.}}
{{end}}{{end}}`
	lists := [][]string{{"-test", pkg}}
	if buildsPrograms(pkg) {
		lists = append(lists, []string{"dfs/cmd/..."})
	}
	var paths []string
	for _, args := range lists {
		out, err := command(ctx, "go", append([]string{"list", "-e", "-deps", "-f", files}, args...)...).Output()
		if err != nil {
			return "", fmt.Errorf("go list %s: %w", pkg, err)
		}
		paths = append(paths, strings.Split(string(out), "\n")...)
	}
	slices.Sort(paths)
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), os.Geteuid(), os.Getenv("DFS_SEED"))
	for _, path := range slices.Compact(paths) {
		err := filepath.WalkDir(path, func(file string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(file)
			fmt.Fprintf(sum, "%s %d %s", file, len(text), text)
			return err
		})
		if err != nil && !os.IsNotExist(err) { // not every package has test data
			return "", err
		}
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil)), nil
}
