package peerconf

import (
	"fmt"
	"strings"

	"dfs/cmd/internal/cli"
)

// exampleSettings returns a dfsd.toml in which every setting is commented out.
func exampleSettings() string {
	var b strings.Builder
	b.WriteString(
		"# Settings of this machine's peer. Flags and DFS_* variables win over them. Remove a \"#\" to set one.\n")
	for _, s := range settings {
		value := fmt.Sprintf("%q", s.defaultText)
		if s.isSwitch {
			value = "false"
		}
		fmt.Fprintf(&b, "\n# %s\n#%s = %s\n", s.usage, s.name, value)
	}
	return b.String()
}

func init() { cli.ExampleSettings = exampleSettings }
