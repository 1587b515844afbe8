package simcmd

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"dfs/osmodel/ipc"
	"dfs/osmodel/trace"
)

const lookalikesMax = 10

// lookalikeNotes returns notes about names that differ only in case, encoding or a final full stop. The simulators keep
// such names apart, since textbooks do use both "a" and "A".
func lookalikeNotes[T any](kinds string, items []T, nameOf func(T) string) (notes []string) {
	seen := map[string]bool{}
	firstByKey := map[string]string{}
	for _, item := range items {
		name := nameOf(item)
		if seen[name] || len(notes) == lookalikesMax {
			continue
		}
		seen[name] = true

		key := strings.ToUpper(strings.TrimSuffix(norm.NFKC.String(name), "."))
		other, alike := firstByKey[key]
		if !alike {
			firstByKey[key] = name
			continue
		}

		difference := "case"
		if norm.NFKC.String(name) == norm.NFKC.String(other) {
			difference = "the encoding of their letters"
		} else if strings.HasSuffix(name, ".") != strings.HasSuffix(other, ".") {
			difference = "a full stop"
		}
		notes = append(notes, fmt.Sprintf("%s and %s differ only in %s, and count as two %s", other, name, difference,
			kinds))
	}
	return notes
}

// factNotes returns notes about similar names in a trace of sim deadlock.
func factNotes(lines []trace.Line) []string {
	var processes, resources []string
	for _, l := range lines {
		if l.Word(1) == "has" {
			resources = append(resources, l.Word(0))
		} else {
			processes = append(processes, l.Word(0))
			resources = append(resources, l.Word(2))
		}
	}
	itself := func(name string) string { return name }
	return slices.Concat(lookalikeNotes("processes", processes, itself), lookalikeNotes("resources", resources, itself))
}

// callNotes returns notes about similar names in a trace of sim ipc.
func callNotes(object string, calls []ipc.Call) []string {
	notes := lookalikeNotes("processes", calls, func(c ipc.Call) string { return c.Who })
	if object != ipc.MonitorObject { // the texts are messages
		return notes
	}
	return append(notes, lookalikeNotes("conditions", calls, func(c ipc.Call) string { return c.Text })...)
}
