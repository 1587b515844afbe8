package manual

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// programNames are the programs in the manual, in its order.
var programNames = []string{"dfsd", "dfsctl", "dfsplane"}

// programManual is the output of the hidden command "manual" of a program.
type programManual struct {
	ExitCodes []struct {
		Code    int
		Meaning string
	} `json:"exit_codes"`
	Root command
}

type command struct {
	Path, Usage, Short, Long, Example string
	Flags, Global                     []flagInfo
	Commands                          []command
}

type flagInfo struct {
	Name, Letter, Value, Default, Usage string
}

// commandsHead is the beginning of the page. A single quote stands for a back quote.
const commandsHead = `# Commands

There are three programs: 'dfsd' runs a peer, 'dfsctl' manages a cluster, and 'dfsplane' is the control plane, which
'dfsd up' starts. This page collects their '--help' texts and help topics.

<!-- "make docs" writes this page from the programs. Change their help texts instead. -->

## Exit codes

All three programs use these. An error is one line, followed by one next step.

| code | meaning |
|---|---|
`

const codesTail = `
'dfsctl run' and 'dfsctl task wait' exit with the task's exit code. 'dfsctl sem wait' and 'dfsctl queue receive'
exit with their command's exit code, or with 128 + N if signal N killed it.
`

func withBackquotes(s string) string { return strings.ReplaceAll(s, "'", "`") }

// commandsPage returns the text of docs/commands.md.
func commandsPage(manuals []programManual) string {
	var b strings.Builder
	b.WriteString(withBackquotes(commandsHead))
	for _, exitCode := range manuals[0].ExitCodes {
		fmt.Fprintf(&b, "| %d | %s |\n", exitCode.Code, exitCode.Meaning)
	}
	b.WriteString(withBackquotes(codesTail))

	for _, manual := range manuals {
		w := pageWriter{&b, flattenCommands(manual.Root)}
		w.writeCommand(manual.Root, 2)
	}
	return b.String()
}

func flattenCommands(c command) []command {
	all := []command{c}
	for _, sub := range c.Commands {
		all = append(all, flattenCommands(sub)...)
	}
	return all
}

// pageWriter writes the sections of one program.
type pageWriter struct {
	*strings.Builder
	commands []command
}

// writeCommand writes c and its subcommands. A command without details gets a line and no section.
func (w *pageWriter) writeCommand(c command, level int) {
	fmt.Fprintf(w, "\n%s %s\n\n", strings.Repeat("#", min(level, 4)), c.Path)
	if len(c.Commands) == 0 && usageLine(c) != c.Path {
		fmt.Fprintf(w, "`%s`\n\n", usageLine(c))
	}

	if c.Long == "" {
		fmt.Fprintf(w, "%s%s.\n", strings.ToUpper(c.Short[:1]), c.Short[1:])
	} else {
		w.writeProse(c.Long)
	}

	w.writeFlags(c)
	if len(c.Global) > 0 {
		w.WriteString("\nEvery command also takes:\n")
		w.writeFlagTable(c.Global)
	}
	if c.Example != "" {
		fmt.Fprintf(w, "\n```sh\n%s\n```\n", strings.TrimPrefix(strings.ReplaceAll(c.Example, "\n  ", "\n"), "  "))
	}

	if len(c.Commands) > 0 {
		w.WriteString("\n| command | |\n|---|---|\n")
		for _, sub := range c.Commands {
			fmt.Fprintf(w, "| `%s` | %s |\n", escapeCell(usageLine(sub)), escapeCell(sub.Short))
		}
	}

	for _, sub := range c.Commands {
		if sub.Long+sub.Example != "" || len(sub.Flags)+len(sub.Commands) > 0 {
			w.writeCommand(sub, level+1)
		}
	}
}

func usageLine(c command) string { return strings.TrimSuffix(c.Usage, " [flags]") }

// writeFlags writes the flags of c. If they include all flags of another command with many flags, it refers to that
// command.
func (w *pageWriter) writeFlags(c command) {
	const manyFlags = 8
	similar := c
	for _, other := range w.commands {
		if len(other.Flags) >= manyFlags && containsAll(c.Flags, other.Flags) &&
			cmp.Or(cmp.Compare(len(other.Flags), len(similar.Flags)),
				cmp.Compare(len(other.Path), len(similar.Path))) < 0 {
			similar = other
		}
	}

	flags := c.Flags
	if similar.Path != c.Path {
		fmt.Fprintf(w, "\nIt takes the flags of `%s`", similar.Path)
		flags = slices.DeleteFunc(slices.Clone(flags),
			func(f flagInfo) bool { return slices.Contains(similar.Flags, f) })
		if len(flags) == 0 {
			w.WriteString(".\n")
		} else {
			w.WriteString(", and:\n")
		}
	}
	if len(flags) > 0 {
		w.writeFlagTable(flags)
	}
}

func containsAll(all, subset []flagInfo) bool {
	return !slices.ContainsFunc(subset, func(f flagInfo) bool { return !slices.Contains(all, f) })
}

func (w *pageWriter) writeFlagTable(flags []flagInfo) {
	w.WriteString("\n| flag | default | meaning |\n|---|---|---|\n")
	for _, f := range flags {
		name := "--" + f.Name
		if f.Letter != "" {
			name = "-" + f.Letter + ", " + name
		}
		value := f.Default
		if value != "" {
			value = "`" + value + "`"
		}
		fmt.Fprintf(w, "| `%s` | %s | %s |\n", name, value, escapeCell(f.Usage))
	}
}

// writeProse writes a help text. Indented lines are examples and stay as they are, and the others become paragraphs.
func (w *pageWriter) writeProse(text string) {
	var chunks []string
	for part := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		var words []string
		code := ""
		for line := range strings.Lines(part) {
			if indented, ok := strings.CutPrefix(line, "  "); ok {
				code += strings.TrimRight(indented, "\n") + "\n"
				continue
			}
			if code != "" { // the text continues after an example
				chunks = append(chunks, wrapWords(words), fencedBlock(code))
				words = nil
				code = ""
			}
			words = append(words, strings.Fields(strings.ReplaceAll(line, "<", `\<`))...)
		}
		chunks = append(chunks, wrapWords(words), fencedBlock(code))
	}
	w.WriteString(strings.Join(slices.DeleteFunc(chunks, func(s string) bool { return s == "" }), "\n"))
}

func fencedBlock(code string) string {
	if code == "" {
		return ""
	}
	return "```text\n" + code + "```\n"
}

const lineMax = 120

// wrapWords breaks a paragraph into lines.
func wrapWords(words []string) string {
	text := ""
	column := 0
	for _, word := range words {
		switch {
		case column == 0:
		case column+1+len(word) > lineMax:
			text = text + "\n"
			column = 0
		default:
			text = text + " "
			column++
		}
		text += word
		column += len(word)
	}
	if text != "" {
		text += "\n"
	}
	return text
}

// escapeCell escapes text for a table.
func escapeCell(s string) string { return strings.NewReplacer("|", `\|`, "<", `\<`).Replace(s) }
