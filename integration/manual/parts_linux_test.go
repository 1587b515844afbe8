package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var linkPattern = regexp.MustCompile(`\]\(([^)]+)\)`)

func loadPage(t *testing.T, name string) page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return parsePage(name, string(text))
}

// README lists each page in one part.
func TestReadmeListsEachPageOnce(t *testing.T) {
	_, contents, _ := strings.Cut(loadPage(t, "README.md").prose, "\n## Documentation\n")
	parts := map[string][]string{} // by the name of a page
	for _, part := range strings.Split(contents, "\n### ")[1:] {
		title, _, _ := strings.Cut(part, "\n")
		for _, m := range linkPattern.FindAllStringSubmatch(part, -1) {
			parts[m[1]] = append(parts[m[1]], title)
		}
	}

	for _, p := range loadPages(t) {
		if p.name != "README.md" && len(parts[p.name]) != 1 {
			t.Errorf("README.md lists %s under %q, want one part", p.name, parts[p.name])
		}
	}
}

// Messages, comments, scripts and packages name only pages and headings that exist.
func TestSourcesNameExistingPages(t *testing.T) {
	headings := map[string][]string{}
	for _, p := range loadPages(t) {
		headings[p.name] = append(headingAnchors(p), "")
	}
	mentionPattern := regexp.MustCompile(`(docs/[a-z0-9-]+\.md)(?:#([a-z0-9_-]+))?`)
	tree := os.DirFS(repoRoot(t))

	// The top directory is not walked, because `make run` mounts drives there.
	for _, top := range []string{".ci", ".package", "Makefile", "blockstore", "cluster", "cmd", "fs", "integration",
		"net", "osmodel", "sched"} {
		err := fs.WalkDir(tree, top, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			text, err := fs.ReadFile(tree, name)
			for _, m := range mentionPattern.FindAllStringSubmatch(string(text), -1) {
				if !slices.Contains(headings[m[1]], m[2]) {
					t.Errorf("%s names %s, which does not exist", name, m[0])
				}
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}
