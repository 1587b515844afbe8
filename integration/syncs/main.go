// Command syncs removes each sync of the storage packages in turn, and names a test that notices. It needs no root.
//
// The tree stays as it is. The tests are built once, from an overlay in which an environment variable switches any one
// sync off. A sync is tried against the tests of its own package, and then against the power cuts of whole homes. It is
// an error if none of them fails, unless unnoticed.txt has the reason.
//
// Run it in the root of the tree, or with make syncs.
package main

import (
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"
)

//go:embed unnoticed.txt
var unnoticed string

// listedReasons returns why no test can notice a sync, by the names of sites.
func listedReasons() map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(unnoticed) {
		if name, reason, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != "#" {
			all[name] = strings.TrimSpace(reason)
		}
	}
	return all
}

func main() {
	only := flag.String("only", "", "remove only the syncs whose names match this regular expression")
	homes := flag.String("homes", "^TestPowerCut", "run the tests of integration/home that match; empty: none")
	flag.Parse()
	log.SetFlags(0)
	if err := run(*only, *homes); err != nil {
		log.Fatal(err)
	}
}

func run(only, homes string) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return err
	}

	sites, files, err := findSites(".")
	if err != nil {
		return err
	}
	if sites = slices.DeleteFunc(sites, func(s syncSite) bool { return !wanted.MatchString(s.name) }); len(sites) == 0 {
		return fmt.Errorf("no sync matches %q; names look like cluster/checkpoint/file.go:promote", only)
	}

	dir, err := os.MkdirTemp("", "dfs-syncs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tests, err := newTestRunner(dir, files)
	if err != nil {
		return err
	}

	var tried, missed int
	for _, s := range sites {
		if reason, ok := listedReasons()[s.name]; ok {
			fmt.Printf("listed   %s: %s\n", s, reason)
			continue
		}
		failed, err := tests.findFailingTest(s, homes)
		tried++
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", s, err)
		case failed == "":
			missed++
			fmt.Printf("MISSED   %s\n", s)
		default:
			fmt.Printf("noticed  %s: %s\n", s, failed)
		}
	}

	fmt.Printf("tests notice %d of %d removed syncs\n", tried-missed, tried)
	if missed > 0 {
		return errors.New("add a test for each missed sync, or a reason to integration/syncs/unnoticed.txt")
	}
	return nil
}
