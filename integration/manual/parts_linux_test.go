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

// The limits of the part that people at home read.
const (
	firstPart      = "Using the drive"
	firstPartPages = 10
	firstPartWords = 15000
)

// manualWords limits the pages in docs/, without the catalogues of commands and of messages.
const manualWords = 37_500

// The page for a lab or an office has its own limit of words, and counts for no other.
const (
	officePage  = "docs/office.md"
	officeWords = 1000
)

var catalogues = []string{"docs/commands.md", "docs/json-protocol.md"}

var link = regexp.MustCompile(`\]\(([^)]+)\)`)

func pageNamed(t *testing.T, name string) page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return parsePage(name, string(text))
}

// README lists each page in one part, and the first part stays short.
func TestPartsOfTheManual(t *testing.T) {
	_, contents, _ := strings.Cut(pageNamed(t, "README.md").prose, "\n## Documentation\n")
	parts := map[string][]string{} // by the name of a page
	for _, part := range strings.Split(contents, "\n### ")[1:] {
		title, _, _ := strings.Cut(part, "\n")
		for _, m := range link.FindAllStringSubmatch(part, -1) {
			parts[m[1]] = append(parts[m[1]], title)
		}
	}
	count := 0
	words := 0
	for _, p := range pages(t) {
		if p.name != "README.md" && len(parts[p.name]) != 1 {
			t.Errorf("README.md lists %s under %q, want one part", p.name, parts[p.name])
		}
		if slices.Contains(parts[p.name], firstPart) && p.name != officePage {
			count++
			words += len(strings.Fields(p.text))
		}
	}
	t.Logf("%q has %d pages and %d words", firstPart, count, words)
	if count == 0 || count > firstPartPages || words > firstPartWords {
		t.Errorf("want 1 to %d pages and at most %d words: move how it works to a DESIGN.md", firstPartPages,
			firstPartWords)
	}
}

func TestManualStaysShort(t *testing.T) {
	words := 0
	for _, p := range pages(t) {
		if strings.HasPrefix(p.name, "docs/") && !slices.Contains(catalogues, p.name) && p.name != officePage {
			words += len(strings.Fields(p.text))
		}
	}
	if n := len(strings.Fields(pageNamed(t, officePage).text)); n > officeWords {
		t.Errorf("%s has %d words, want at most %d", officePage, n, officeWords)
	}
	t.Logf("the manual has %d words", words)
	if words == 0 || words > manualWords {
		t.Errorf("want 1 to %d words: give each topic one place, and move how it works to a DESIGN.md", manualWords)
	}
}

// Messages, comments, scripts and packages name only pages and headings that exist.
func TestSourcesNameExistingPages(t *testing.T) {
	headings := map[string][]string{}
	for _, p := range pages(t) {
		headings[p.name] = append(anchors(p), "")
	}
	mention := regexp.MustCompile(`(docs/[a-z0-9-]+\.md)(?:#([a-z0-9_-]+))?`)
	tree := os.DirFS(root(t))
	// The top directory is not walked, because `make run` mounts drives there.
	for _, top := range []string{".ci", ".package", "Makefile", "blockstore", "cluster", "cmd", "fs", "integration",
		"net", "osmodel", "sched"} {
		err := fs.WalkDir(tree, top, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			text, err := fs.ReadFile(tree, name)
			for _, m := range mention.FindAllStringSubmatch(string(text), -1) {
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
