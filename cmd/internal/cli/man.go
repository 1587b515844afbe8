package cli

import (
	"fmt"
	"strings"
)

// manPage returns a program's page for man(1) in the language of roff. section is 1 for programs that all users need,
// and 8 for those of the administrator.
func manPage(m Manual, section int) string {
	w := &roffWriter{}
	name := m.Root.Path
	w.line(`.TH "%s" %d "" "%s %s"`, strings.ToUpper(name), section, "dfs", Version)
	w.line(".SH NAME")
	w.text(name + " - " + m.Root.Short)

	w.line(".SH SYNOPSIS")
	if len(m.Root.Commands) > 0 {
		w.text(name + " COMMAND [flags]")
	} else {
		w.text(m.Root.Usage)
	}

	w.line(".SH DESCRIPTION")
	w.prose(m.Root.Long)
	if len(m.Root.Flags) > 0 {
		w.line(".SH OPTIONS")
		w.flags(m.Root.Flags)
	}
	if len(m.Root.Global) > 0 {
		w.line(".SH OPTIONS OF EVERY COMMAND")
		w.flags(m.Root.Global)
	}

	if len(m.Root.Commands) > 0 {
		w.line(".SH COMMANDS")
		for _, c := range m.Root.Commands {
			w.command(c)
		}
	}

	w.line(".SH EXIT STATUS")
	for _, c := range m.ExitCodes {
		w.line(".TP\n.B %d", c.Code)
		w.text(c.Meaning)
	}

	w.line(".SH SEE ALSO")
	w.line(".BR dfsctl (1),\n.BR dfsd (8),\n.BR dfsplane (8),\n.BR mount.dfs (8)")
	w.prose("\nThe guide and the manual begin at share/doc/dfs/README.md, usually below /usr or /usr/local.")
	return w.String()
}

type roffWriter struct{ strings.Builder }

func (w *roffWriter) line(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }

// escapeRoff quotes text so that roff prints it unchanged.
func escapeRoff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", "\\`", "^", `\(ha`, "~", `\(ti`).Replace(text)
	if strings.HasPrefix(text, ".") {
		text = `\&` + text
	}
	return text
}

func (w *roffWriter) text(text string) { w.line("%s", escapeRoff(text)) }

// prose writes a help text. Indented lines stay as they are, and the others become paragraphs.
func (w *roffWriter) prose(text string) {
	inExample := false
	for line := range strings.Lines(strings.TrimRight(text, "\n") + "\n") {
		line = strings.TrimRight(line, "\n")
		if indented := strings.HasPrefix(line, "  "); indented != inExample {
			w.line("%s", map[bool]string{true: ".PP\n.EX", false: ".EE"}[indented])
			inExample = indented
		}
		if line == "" {
			w.line(".PP")
		} else {
			w.text(line)
		}
	}
	if inExample {
		w.line(".EE")
	}
}

func (w *roffWriter) command(c ManualEntry) {
	w.line(`.SS "%s"`, strings.ReplaceAll(escapeRoff(strings.TrimSuffix(c.Usage, " [flags]")), `"`, `\(dq`))
	if c.Long == "" {
		w.text(c.Short)
	} else {
		w.prose(c.Long)
	}
	if c.Example != "" {
		w.prose(c.Example)
	}
	w.flags(c.Flags)
	for _, sub := range c.Commands {
		w.command(sub)
	}
}

func (w *roffWriter) flags(flags []ManualFlag) {
	for _, f := range flags {
		name := "--" + f.Name
		if f.Letter != "" {
			name = "-" + f.Letter + ", " + name
		}
		if f.Value != "" {
			name += " " + f.Value
		}
		w.line(".TP\n.B %s", escapeRoff(name))
		usage := f.Usage
		if f.Default != "" {
			usage += " [" + f.Default + "]"
		}
		w.text(usage)
	}
}
