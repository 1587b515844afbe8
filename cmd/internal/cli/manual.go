package cli

import (
	"encoding/json"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/net/fault"
)

// ManualName is a hidden command of every program. It prints all commands, flags and exit codes as JSON.
// docs/commands.md is generated from that, and the tests of the manual compare every page with it.
const ManualName = "manual"

// Manual is the output of ManualName.
type Manual struct {
	Schema    int           `json:"schema"`
	ExitCodes []ExitCodeDoc `json:"exit_codes"`
	Root      ManualEntry   `json:"root"`
}

// ExitCodeDoc is an exit code with a short description.
type ExitCodeDoc struct {
	Code    int    `json:"code"`
	Meaning string `json:"meaning"`
}

// exitCodeDocs has the exit codes that all programs share.
var exitCodeDocs = []ExitCodeDoc{
	{OK, "ok"}, {Failed, "failed"}, {Usage, "usage"}, {NotFound, "not found"}, {Refused, "refused"},
	{TimedOut, "timed out"}, {Degraded, "degraded"}, {Conflict, "conflict"},
}

// ManualEntry is one command.
type ManualEntry struct {
	Path     string        `json:"path"`  // begins with the program's name
	Usage    string        `json:"usage"` // Path and the arguments
	Short    string        `json:"short"`
	Long     string        `json:"long,omitempty"`
	Example  string        `json:"example,omitempty"`
	Flags    []ManualFlag  `json:"flags,omitempty"`
	Global   []ManualFlag  `json:"global,omitempty"` // flags that all subcommands accept too
	Commands []ManualEntry `json:"commands,omitempty"`
}

// ManualFlag is one flag.
type ManualFlag struct {
	Name    string `json:"name"`
	Letter  string `json:"letter,omitempty"`
	Value   string `json:"value,omitempty"` // type of its value; "" for a switch
	Default string `json:"default,omitempty"`
	Usage   string `json:"usage"`
}

// ExampleSettings returns the manual in the form "toml". Package peerconf sets it.
var ExampleSettings = func() string { return "" }

func manualCommand() *cobra.Command {
	c := &cobra.Command{
		Use:    ManualName,
		Short:  "print all commands, flags and exit codes",
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	format := c.Flags().String("as", "json", "json, man1, man8, bash, zsh, fish, or toml")
	c.RunE = func(c *cobra.Command, _ []string) error { return writeManual(c.OutOrStdout(), c.Root(), *format) }
	return c
}

// writeManual writes a program's help in the form that packages need.
func writeManual(out io.Writer, root *cobra.Command, format string) (err error) {
	m := Manual{Schema: 1, ExitCodes: exitCodeDocs, Root: manualEntry(root)}
	switch format {
	case "json":
		return json.NewEncoder(out).Encode(m)
	case "man1":
		_, err = io.WriteString(out, manPage(m, 1))
	case "man8":
		_, err = io.WriteString(out, manPage(m, 8))
	case "bash":
		return root.GenBashCompletionV2(out, true)
	case "zsh":
		return root.GenZshCompletion(out)
	case "fish":
		return root.GenFishCompletion(out, true)
	case "toml":
		_, err = io.WriteString(out, ExampleSettings())
	default:
		return fault.New(ManualName, fault.Invalid, "%q: json, man1, man8, bash, zsh, fish, or toml", format)
	}
	return err
}

// manualEntry describes c and its subcommands. It omits hidden commands and flags, and those that cobra adds to every
// program.
func manualEntry(c *cobra.Command) ManualEntry {
	e := ManualEntry{
		Path:    c.CommandPath(),
		Usage:   c.CommandPath(),
		Short:   c.Short,
		Long:    c.Long,
		Example: c.Example,
		Flags:   manualFlags(c.LocalNonPersistentFlags()),
		Global:  manualFlags(c.PersistentFlags()),
	}
	for _, topic := range topicsOf(c) {
		e.Long += "\n\n" + topic.Text
	}
	if !c.HasAvailableSubCommands() || c.Use != c.Name() {
		e.Usage = c.UseLine()
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "completion" {
			e.Commands = append(e.Commands, manualEntry(sub))
		}
	}
	return e
}

func manualFlags(set *pflag.FlagSet) (flags []ManualFlag) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" && f.Name != "version" {
			flags = append(flags, manualFlag(f))
		}
	})
	return flags
}

func manualFlag(f *pflag.Flag) ManualFlag {
	value, usage := pflag.UnquoteUsage(f)
	flag := ManualFlag{Name: f.Name, Letter: f.Shorthand, Value: value, Usage: usage}
	if value != "" && f.DefValue != "0" && f.DefValue != "[]" {
		flag.Default = f.DefValue
	}
	return flag
}
