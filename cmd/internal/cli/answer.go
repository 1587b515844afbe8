package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli/table"
)

// WantsJSON reports whether c was called with --json.
func WantsJSON(c *cobra.Command) bool {
	on, _ := c.Flags().GetBool("json") // false if c has no such flag
	return on
}

// PrintResult prints doc as JSON with --json. Otherwise it prints the output of text, in which tabs separate columns.
// That output passes through PrintableText.
func PrintResult(c *cobra.Command, doc any, text func(w io.Writer)) error {
	out := c.OutOrStdout()
	if WantsJSON(c) {
		return json.NewEncoder(out).Encode(doc)
	}
	var b strings.Builder
	text(&b)
	_, err := io.WriteString(out, table.Align(PrintableText(b.String())))
	return err
}

// Count returns a number with its noun.
func Count[N int | int64](n N, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}
