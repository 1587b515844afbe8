package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/net/shell"
)

// CorrectedCommand returns a line for the shell that corrects the user's: command, the flags that the user gave to c,
// and args.
func CorrectedCommand(c *cobra.Command, command string, args ...string) string {
	line := []string{command}
	c.Flags().Visit(func(f *pflag.Flag) {
		if !f.Changed { // the caller has withdrawn it
			return
		}

		values := []string{f.Value.String()}
		if many, ok := f.Value.(pflag.SliceValue); ok {
			values = many.GetSlice()
		}
		for _, v := range values {
			switch f.NoOptDefVal {
			case "":
				line = append(line, "--"+f.Name, ShellQuote(v))
			case v:
				line = append(line, "--"+f.Name)
			default:
				line = append(line, "--"+f.Name+"="+ShellQuote(v))
			}
		}
	})
	for _, arg := range args {
		line = append(line, ShellQuote(arg))
	}
	return strings.Join(line, " ")
}

// Arguments returns the arguments of c as the user typed them, with their "--".
func Arguments(c *cobra.Command) []string {
	args := slices.Clone(c.Flags().Args())
	if at := c.ArgsLenAtDash(); at >= 0 {
		return slices.Insert(args, at, "--")
	}
	return args
}

// ShellQuote quotes a word for a shell if it needs that. The result is safe to print.
func ShellQuote(word string) string {
	if escaped := Printable(word); escaped != word {
		return "$'" + strings.ReplaceAll(escaped[1:len(escaped)-1], "'", `\'`) + "'"
	}
	backslash := os.PathSeparator != '\\' && strings.Contains(word, `\`)
	if word == "" || backslash || strings.ContainsAny(word, " '\"$&;()<>|*?[]#~`!{}") {
		return shell.Quote(word)
	}
	return word
}
