package planecmd

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"
	"golang.org/x/text/encoding/unicode"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// As in GNU parallel, these words end the command of "run --each".
const (
	inputsSeparator   = ":::"
	listFileSeparator = "::::"
)

func isSeparator(word string) bool {
	return word == inputsSeparator || word == listFileSeparator || isLinkSeparator(word)
}

// isLinkSeparator reports whether GNU parallel would pair the list after a word with the list before it.
func isLinkSeparator(word string) bool {
	return word == inputsSeparator+"+" || word == listFileSeparator+"+"
}

// splitInputs divides the arguments of "run --each". Without a separator, the inputs are the lines of stdin.
func splitInputs(ctx context.Context, args []string, stdin io.Reader) (command, inputs []string, err error) {
	usageError := func(why string) error {
		return cli.Hint(fault.New("run", fault.Invalid, "%s", why),
			"dfsctl run --each -- COMMAND {} ::: INPUT..., or :::: FILE with an input on each line")
	}

	var list []byte
	switch sepIndex := slices.IndexFunc(args, isSeparator); {
	case sepIndex < 0:
		if f, ok := stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return nil, nil, usageError("--each needs inputs")
		}
		command = args
		list, err = cli.ReadAll(ctx, "standard input", stdin)
	case slices.ContainsFunc(args, isLinkSeparator):
		return nil, nil, usageError("--each takes one list of inputs, and cannot link lists with :::+ or ::::+")
	case sepIndex == 0 || slices.ContainsFunc(args[sepIndex+1:], isSeparator) ||
		(args[sepIndex] == listFileSeparator && len(args) != sepIndex+2):
		return nil, nil, usageError("--each takes one command and one list of inputs")
	case args[sepIndex] == inputsSeparator:
		return args[:sepIndex], args[sepIndex+1:], nil
	default:
		command = args[:sepIndex]
		list, err = cli.ReadFile(ctx, args[sepIndex+1])
	}
	return command, parseList(string(list)), fault.Wrap("list of inputs", err)
}

// parseList returns the lines of a text that are not blank. A list with zero bytes, as from "find -print0", is divided
// at those instead, and keeps all other bytes.
func parseList(list string) []string {
	if strings.HasPrefix(list, "\xff\xfe") || strings.HasPrefix(list, "\xfe\xff") { // as PowerShell writes
		list, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder().String(list) // it replaces errors
	}
	if strings.Contains(list, "\x00") {
		return strings.FieldsFunc(list, func(r rune) bool { return r == 0 })
	}
	var lines []string
	for line := range strings.Lines(strings.TrimPrefix(list, "\ufeff")) {
		if strings.TrimSpace(line) != "" {
			lines = append(lines, strings.TrimRight(line, "\r\n"))
		}
	}
	return lines
}

// formatList is the inverse of parseList. The first zero keeps a name from looking like a byte order mark.
func formatList(inputs []string) string {
	if lines := strings.Join(inputs, "\n") + "\n"; slices.Equal(parseList(lines), inputs) {
		return lines
	}
	return "\x00" + strings.Join(inputs, "\x00")
}
