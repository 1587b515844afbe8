package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListSelectsTestsAndMissesNone(t *testing.T) {
	m := newModule(t, options{})
	m.write("list", "# a comment\r\n\r\nm/b TestB\r\nm/a TestRenamed\r\n")
	if err := m.options.selectList("list"); err != nil {
		t.Fatal(err)
	}
	m.run("with a list", 1, 1)
}

func TestCoreListsTestsThatExist(t *testing.T) {
	var opts options
	if err := opts.selectList("core.txt"); err != nil {
		t.Fatal(err)
	}
	sources := map[string]string{}
	for _, pkg := range opts.packages {
		files, _ := filepath.Glob(filepath.Join("../..", strings.TrimPrefix(pkg, "dfs/"), "*_test.go"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			sources[pkg] += string(text)
		}
	}
	for _, k := range opts.listed {
		if !strings.Contains(sources[k.pkg], "func "+k.test+"(") {
			t.Errorf("there is no %s", k)
		}
	}
}
