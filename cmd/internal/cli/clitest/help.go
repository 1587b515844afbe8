package clitest

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
)

// helpWordsMax is the length of the longest help that people still read. Details belong in a cli.Topic.
const helpWordsMax = 700

// Help tests that the help of every command and topic of a program is short, and that each topic can be reached.
func Help(t *testing.T, root *cobra.Command) {
	var out strings.Builder
	root.SetOut(&out)
	root.SetArgs([]string{"--version"})
	cli.Main(t.Context(), root, io.Discard) // it completes the commands

	for queue := []*cobra.Command{root}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		out.Reset()
		queue[0].HelpFunc()(queue[0], nil)
		if n := len(strings.Fields(out.String())); n > helpWordsMax && !queue[0].Hidden {
			t.Errorf("the help of %s has %d words, want at most %d", queue[0].CommandPath(), n, helpWordsMax)
		}
	}

	taken := map[string]bool{}
	for _, c := range root.Commands() {
		taken[c.Name()] = true
	}
	for _, topic := range cli.AllTopics(root) {
		if taken[topic.Name] {
			t.Errorf("the topic %s has the name of a command or of another topic", topic.Name)
		}
		taken[topic.Name] = true
		if n := len(strings.Fields(topic.Text)); n > helpWordsMax {
			t.Errorf("the topic %s has %d words, want at most %d", topic.Name, n, helpWordsMax)
		}
	}
}
