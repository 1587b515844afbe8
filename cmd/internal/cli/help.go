package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// helpWidth is the column at which help is wrapped.
const helpWidth = 100

// Topic holds details that would make a command's help too long. "PROGRAM help NAME" prints it, and the manual and the
// man page append it to the command's description.
type Topic struct {
	Name  string // unique in the program, and not the name of a command
	Title string // shown in the command's help
	Text  string
}

const topicsAnnotation = "topics"

// Topics returns the Annotations of a command that has these help topics.
func Topics(topics []Topic) map[string]string {
	text, _ := json.Marshal(topics) // plain data
	return map[string]string{topicsAnnotation: string(text)}
}

// topicsOf returns the help topics of c itself.
func topicsOf(c *cobra.Command) (topics []Topic) {
	_ = json.Unmarshal([]byte(c.Annotations[topicsAnnotation]), &topics) // fails only if c has none
	return topics
}

// AllTopics returns the help topics of c and of all commands below it.
func AllTopics(c *cobra.Command) []Topic {
	topics := topicsOf(c)
	for _, sub := range c.Commands() {
		topics = append(topics, AllTopics(sub)...)
	}
	return topics
}

// installHelp replaces cobra's layout of help, and makes the command "help" accept topics.
func installHelp(root *cobra.Command) {
	root.SetHelpFunc(func(c *cobra.Command, _ []string) { writeHelp(c.OutOrStdout(), c) })

	root.InitDefaultHelpCmd()
	i := slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == "help" })
	if i < 0 {
		return
	}
	help := root.Commands()[i]
	help.Use = "help [COMMAND|TOPIC]"
	help.Short = "show help for a command or a topic"
	help.Long = ""

	showCommand := help.Run
	help.Run = func(c *cobra.Command, args []string) {
		for _, topic := range AllTopics(root) {
			if slices.Equal(args, []string{topic.Name}) {
				io.WriteString(c.OutOrStdout(), wrapProse(topic.Text))
				return
			}
		}
		showCommand(c, args)
	}
}

// writeHelp prints the help of c. The first paragraph of c.Long is the summary. Its other paragraphs follow the usage,
// the subcommands and the examples, which most readers came for.
func writeHelp(w io.Writer, c *cobra.Command) {
	summary, details, _ := strings.Cut(c.Long, "\n\n")
	if summary == "" && c.Short != "" {
		summary = strings.ToUpper(c.Short[:1]) + c.Short[1:] + "."
	}
	fmt.Fprintf(w, "%s\nUsage:\n", wrapProse(summary))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(w, "  %s [command]\n", c.CommandPath())
	}
	if !c.HasAvailableSubCommands() || c.Annotations[groupAnnotation] == "" {
		fmt.Fprintf(w, "  %s\n", c.UseLine())
	}
	if len(c.Aliases) > 0 {
		fmt.Fprintf(w, "\nAliases:\n  %s\n", c.NameAndAliases())
	}

	writeSections(w, commandSections(c))
	if c.Example != "" {
		fmt.Fprintf(w, "\nExamples:\n%s\n", c.Example)
	}
	if details != "" {
		fmt.Fprintf(w, "\n%s", wrapProse(details))
	}
	writeSections(w, flagSections(c))
	writeSections(w, []helpSection{moreHelpSection(c)})
}

// helpSection is a list of commands, flags or topics under a title.
type helpSection struct {
	title string
	rows  []helpRow
}

type helpRow struct{ name, text string }

// commandSections lists the subcommands of c, in the sections of AddSection.
func commandSections(c *cobra.Command) (sections []helpSection) {
	rest := &cobra.Group{Title: "Commands:"}
	if len(c.Groups()) > 0 {
		rest.Title = "Other commands:"
	}
	for _, group := range append(slices.Clone(c.Groups()), rest) {
		section := helpSection{title: strings.TrimSuffix(group.Title, ":")}
		for _, sub := range c.Commands() {
			if sub.GroupID == group.ID && sub.IsAvailableCommand() {
				section.rows = append(section.rows, helpRow{sub.Name(), sub.Short})
			}
		}
		sections = append(sections, section)
	}
	return sections
}

// moreHelpSection lists the commands that print further help on c.
func moreHelpSection(c *cobra.Command) helpSection {
	section := helpSection{title: "More help"}
	if c.HasAvailableSubCommands() {
		section.rows = append(section.rows, helpRow{c.CommandPath() + " COMMAND --help", "details of a command"})
	}
	for _, topic := range topicsOf(c) {
		section.rows = append(section.rows, helpRow{c.Root().Name() + " help " + topic.Name, topic.Title})
	}
	return section
}

// writeSections prints the sections that have rows, with their texts in one column.
func writeSections(w io.Writer, sections []helpSection) {
	width := 0
	for _, section := range sections {
		for _, row := range section.rows {
			width = max(width, len(row.name))
		}
	}
	for _, section := range sections {
		if len(section.rows) > 0 {
			fmt.Fprintf(w, "\n%s:\n", section.title)
		}
		for _, row := range section.rows {
			io.WriteString(w, wrapAfter(fmt.Sprintf("  %-*s  ", width, row.name), row.text))
		}
	}
}

// wrapProse wraps the paragraphs of text. Indented lines are tables or examples, and stay as they are.
func wrapProse(text string) string {
	var b strings.Builder
	paragraph := ""
	for line := range strings.Lines(text + "\n") {
		if line != "\n" && !strings.HasPrefix(line, "  ") {
			paragraph += line
			continue
		}
		b.WriteString(wrapAfter("", paragraph) + line)
		paragraph = ""
	}
	return b.String() + wrapAfter("", paragraph)
}

// wrapAfter returns prefix and text as lines of at most helpWidth columns. Later lines are indented by the width of
// prefix.
func wrapAfter(prefix, text string) string {
	words := strings.Fields(text)
	if len(words) == 0 && prefix == "" {
		return ""
	}

	var b strings.Builder
	line := prefix
	for i, word := range words {
		switch {
		case i == 0:
		case len(line)+1+len(word) > helpWidth:
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", len(prefix))
		default:
			line += " "
		}
		line += word
	}
	return b.String() + line + "\n"
}
