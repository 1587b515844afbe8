package main

import (
	_ "embed"
	"path"
	"strings"
)

const (
	unitName  = "dfsd.service"
	readyUnit = "dfs-ready.service" // services that need a working drive are ordered after it
)

//go:embed unit.service
var unitText string

//go:embed unit_ready.service
var readyText string

// units returns the systemd units by their names. They run program on data, for the machine or for a user's own
// manager.
func units(program, data string, user bool) map[string]string {
	text, target := unitText, "multi-user.target"
	if user { // it has no network-online.target
		target = "default.target"
		text = strings.ReplaceAll(text, "Wants=network-online.target\nAfter=network-online.target\n", "")
	}
	fill := func(text, program string) string {
		return strings.NewReplacer("@PROGRAM@", unitWord(program), "--data @DATA@", "--data "+unitWord(data),
			"@DATA@", unitListed(data), "@TARGET@", target).Replace(text)
	}
	return map[string]string{
		unitName:  fill(text, program),
		readyUnit: fill(readyText, path.Join(path.Dir(program), "dfsctl")),
	}
}

// unitPath writes a path for systemd, where a percent sign begins a specifier.
func unitPath(name string) string { return strings.ReplaceAll(name, "%", "%%") }

// unitListed writes a path in a list of paths. Unlike in a command line, a dollar sign has no meaning there.
func unitListed(name string) string {
	if name = unitPath(name); !strings.ContainsAny(name, " \t\"'\\") {
		return name
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
}

// unitWord writes one word of a command line in a unit.
func unitWord(word string) string {
	word = unitPath(word)
	if !strings.ContainsAny(word, " \t\"'\\$;") {
		return word
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `$$`).Replace(word) + `"`
}
