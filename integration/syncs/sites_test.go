package main

import (
	"slices"
	"testing"
)

func TestEachSyncGetsASwitch(t *testing.T) {
	_, got, err := addSwitches("a.go", []byte(`package a; func f() { g(dir(x).Sync(), (*T).Refresh, o.Sync) }`))
	const want = `package a; func f() { g(unlessRemoved("a.go:f", dir(x).Sync)(), ` +
		`unlessRemoved("a.go:f#2", (*T).Refresh), o.Sync) }`
	if err != nil || string(got) != want {
		t.Errorf("%s, %v", got, err)
	}
}

func TestOnlyTheRefreshOfAFileIsASync(t *testing.T) {
	sites, _, err := addSwitches("a.go", []byte(`package a; func f() { file.Refresh() }; func g() { x.Refresh(ctx) }`))
	if err != nil || len(sites) != 1 || sites[0].name != "a.go:f" {
		t.Errorf("%v, %v", sites, err)
	}
}

func TestListedSyncsExist(t *testing.T) {
	sites, _, err := findSites("../..")
	if err != nil {
		t.Fatal(err)
	}
	for name := range listedReasons() {
		if !slices.ContainsFunc(sites, func(s syncSite) bool { return s.name == name }) {
			t.Errorf("unnoticed.txt lists %s, which is no sync", name)
		}
	}
}

func TestMistypedSelectionFails(t *testing.T) {
	t.Chdir("../..")
	if run("no such sync", "") == nil {
		t.Error("a run that has removed no sync has passed")
	}
}
