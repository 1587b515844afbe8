package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
)

// JSON reports whether c was called with --json.
func JSON(c *cobra.Command) bool {
	on, _ := c.Flags().GetBool("json") // false if c has no such flag
	return on
}

// Answer prints doc as JSON with --json. Otherwise it prints the output of text, in which tabs separate columns.
// That output passes through PrintableText.
func Answer(c *cobra.Command, doc any, text func(w io.Writer)) error {
	out := c.OutOrStdout()
	if JSON(c) {
		return json.NewEncoder(out).Encode(doc)
	}
	var b strings.Builder
	text(&b)
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	if _, err := io.WriteString(w, PrintableText(b.String())); err != nil {
		return err
	}
	return w.Flush()
}

// Count returns a number with its noun.
func Count[N int | int64](n N, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}
