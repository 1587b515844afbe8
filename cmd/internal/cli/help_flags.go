package cli

import (
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli/human"
)

// FlagGroup is a set of flags that help lists together.
type FlagGroup struct {
	Title string
	Names string // separated by spaces, in the order of the list
}

// Annotations of flags.
const (
	flagGroupAnnotation = "help-group" // the group's title, and the flag's position among all grouped flags
	flagOSAnnotation    = "help-os"    // the only operating system whose help lists the flag
)

// GroupFlags divides a long list of flags by subject. It panics if a flag is not defined.
func GroupFlags(flags *pflag.FlagSet, groups []FlagGroup) {
	position := 0
	for _, group := range groups {
		for name := range strings.FieldsSeq(group.Names) {
			annotateFlag(flags, name, flagGroupAnnotation, group.Title, strconv.Itoa(position))
			position++
		}
	}
}

// ListFlagsOnlyOn leaves flags out of --help on all systems but goos. They are still accepted there, and the manual and
// the man page list them. It panics if a flag is not defined.
func ListFlagsOnlyOn(goos string, flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		annotateFlag(flags, name, flagOSAnnotation, goos)
	}
}

func annotateFlag(flags *pflag.FlagSet, name, key string, values ...string) {
	if err := flags.SetAnnotation(name, key, values); err != nil {
		panic(err)
	}
}

// flagSections lists the flags of c: its groups, its other flags, and those that it inherits.
func flagSections(c *cobra.Command) (sections []helpSection) {
	var grouped []*pflag.Flag
	rest := helpSection{title: "Flags"}
	for _, f := range flagsInHelp(c.LocalFlags()) {
		if f.Annotations[flagGroupAnnotation] != nil {
			grouped = append(grouped, f)
			rest.title = "Other flags"
		} else {
			rest.rows = append(rest.rows, flagRow(f))
		}
	}

	position := func(f *pflag.Flag) int {
		n, _ := strconv.Atoi(f.Annotations[flagGroupAnnotation][1]) // written by GroupFlags
		return n
	}
	slices.SortFunc(grouped, func(a, b *pflag.Flag) int { return position(a) - position(b) })
	for _, f := range grouped {
		title := f.Annotations[flagGroupAnnotation][0]
		if len(sections) == 0 || sections[len(sections)-1].title != title {
			sections = append(sections, helpSection{title: title})
		}
		last := &sections[len(sections)-1]
		last.rows = append(last.rows, flagRow(f))
	}

	global := helpSection{title: "Global flags"}
	for _, f := range flagsInHelp(c.InheritedFlags()) {
		global.rows = append(global.rows, flagRow(f))
	}
	return append(sections, rest, global)
}

// flagsInHelp returns the flags that help lists on this system. Its reader has already found --help.
func flagsInHelp(set *pflag.FlagSet) (flags []*pflag.Flag) {
	set.VisitAll(func(f *pflag.Flag) {
		systems := f.Annotations[flagOSAnnotation]
		if !f.Hidden && f.Name != "help" && (systems == nil || slices.Contains(systems, runtime.GOOS)) {
			flags = append(flags, f)
		}
	})
	return flags
}

func flagRow(f *pflag.Flag) helpRow {
	flag := manualFlag(f)
	row := helpRow{"    --" + flag.Name, flag.Usage}
	if flag.Letter != "" {
		row.name = "-" + flag.Letter + ", --" + flag.Name
	}

	switch kind, _, _ := strings.Cut(human.SyntaxOf(f).String(), " or "); {
	case kind == "size", kind == "rate", kind == "duration":
		row.name += " " + kind
	case flag.Value == "stringArray":
		row.name += " string"
	case flag.Value != "":
		row.name += " " + flag.Value
	}

	if flag.Default != "" {
		row.text += " (default: " + flag.Default + ")"
	}
	return row
}
