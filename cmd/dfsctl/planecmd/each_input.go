package planecmd

import (
	"cmp"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/term"
	"golang.org/x/text/encoding/unicode"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// As in GNU parallel, these words end the command of "run --each".
const (
	beforeInputs = ":::"
	beforeList   = "::::"
)

func isSeparator(word string) bool { return word == beforeInputs || word == beforeList }

// splitInputs divides the arguments of "run --each". Without a separator, the inputs are the lines of stdin.
func splitInputs(args []string, stdin io.Reader) (command, inputs []string, err error) {
	wrong := func(why string) error {
		return cli.Hint(fault.New("run", fault.Invalid, "%s", why),
			"dfsctl run --each -- COMMAND {} ::: INPUT..., or :::: FILE with an input on each line")
	}
	var list []byte
	switch at := slices.IndexFunc(args, isSeparator); {
	case at < 0:
		if f, ok := stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return nil, nil, wrong("--each needs inputs")
		}
		command = args
		list, err = io.ReadAll(stdin)
	case at == 0 || slices.ContainsFunc(args[at+1:], isSeparator) || args[at] == beforeList && len(args) != at+2:
		return nil, nil, wrong("--each takes one command and one list of inputs")
	case args[at] == beforeInputs:
		return args[:at], args[at+1:], nil
	default:
		command = args[:at]
		list, err = os.ReadFile(args[at+1])
	}
	return command, parseList(string(list)), fault.Because("list of inputs", fault.Other, err)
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

var placeholder = regexp.MustCompile(`\{(|\.|/|//|/\.)\}`)

// expand replaces the placeholders in words. No word is divided, and the name of a file does not become a flag.
func expand(words []string, input string) (expanded []string) {
	dir, base := path.Split(input)
	ext := path.Ext(strings.TrimLeft(base, "."))
	if len(dir) > 1 {
		dir = strings.TrimSuffix(dir, "/")
	}
	parts := map[string]string{"{}": input, "{.}": strings.TrimSuffix(input, ext), "{/}": base,
		"{//}": cmp.Or(dir, "."), "{/.}": strings.TrimSuffix(base, ext)}
	for _, word := range words {
		text := placeholder.ReplaceAllStringFunc(word, func(p string) string { return parts[p] })
		if strings.HasPrefix(text, "-") && !strings.HasPrefix(word, "-") {
			if _, err := os.Lstat(input); err == nil {
				text = "./" + text
			}
		}
		expanded = append(expanded, text)
	}
	return expanded
}

var (
	shellName  = regexp.MustCompile(`(^|/)(a|ba|da|fi|k|z)?sh$`)
	scriptFlag = regexp.MustCompile(`^-[a-zA-Z]*c[a-zA-Z]*$`)
	shellFlag  = regexp.MustCompile(`^(--|[-+][a-zA-Z]*)$`)
)

// checkScript refuses a placeholder in the script of "sh -c". The shell would divide a name there, or run parts of it.
func checkScript(command []string) error {
	shell := slices.IndexFunc(command, shellName.MatchString)
	if shell < 0 {
		return nil
	}
	args := command[shell:]
	i := slices.IndexFunc(args, scriptFlag.MatchString)
	if i < 0 {
		return nil
	}
	for ; i < len(args) && shellFlag.MatchString(args[i]); i++ { // the script is the first word after the flags
		if strings.ContainsAny(args[i], "oO") { // as in -o pipefail
			i++
		}
	}
	if i >= len(args) || !placeholder.MatchString(args[i]) {
		return nil
	}
	return cli.Hint(fault.New("run", fault.Invalid, "the shell would read the inputs as a part of its script"),
		`pass them as arguments: sh -c 'gzip <"$1" >"$2"' sh {} {.}.gz`)
}
