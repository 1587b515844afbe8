package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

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
	return sumOfFiles(paths)
}

// treeFingerprint returns a sum of the commit and of all files that git does not ignore. Checks and the tests of the
// manual read files that no package imports, and the tests of the installation build the commit.
func treeFingerprint(ctx context.Context) (string, error) {
	commit, err := command(ctx, "git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "", fmt.Errorf("git rev-parse: %w", err)
	}
	files, err := command(ctx, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return "", fmt.Errorf("git ls-files: %w", err)
	}
	sum, err := sumOfFiles(strings.Split(string(files), "\x00"))
	return strings.TrimSpace(string(commit)) + "-" + sum, err
}

// sumOfFiles returns a sum of files and directories, and of the circumstances that change the results of tests.
func sumOfFiles(paths []string) (string, error) {
	slices.Sort(paths)
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), os.Geteuid(), os.Getenv("DFS_SEED"), os.Getenv("DFS_RELEASES"))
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
