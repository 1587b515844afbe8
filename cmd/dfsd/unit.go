package main

import (
	_ "embed"
	"path"
	"regexp"
	"strings"

	"dfs/cmd/internal/host/systemd"
)

const (
	unitName  = "dfsd.service"
	readyUnit = "dfs-ready.service" // services that need a working drive are ordered after it
)

//go:embed unit.service
var unitText string

//go:embed unit_ready.service
var readyUnitText string

// unitFiles returns the systemd units by their names. They run program on dataDir, for the machine or for a user's own
// manager.
func unitFiles(program, dataDir string, user bool) map[string]string {
	text := unitText
	target := "multi-user.target"
	if user { // it knows none of the machine's units
		target = "default.target"
		text = regexp.MustCompile(`(?m)^(# Logins |After=|Before=).*\n`).ReplaceAllString(text, "")
	}
	fill := func(text, program string) string {
		return strings.NewReplacer("@PROGRAM@", systemd.QuoteWord(program), "--data @DATA@",
			"--data "+systemd.QuoteWord(dataDir),
			"PathExists=@DATA@", "PathExists="+systemd.EscapeSpecifiers(dataDir), // conditions take no quotes
			"@DATA@", systemd.QuotePath(dataDir), "@TARGET@", target).Replace(text)
	}
	return map[string]string{
		unitName:  fill(text, program),
		readyUnit: fill(readyUnitText, path.Join(path.Dir(program), "dfsctl")),
	}
}
