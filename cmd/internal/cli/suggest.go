package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/net/fault"
)

// unknownCommandError returns the error for a word that is none of c's commands. Its next step is the command that the
// user has probably meant, or else the help: a wrong guess is worse than none. args are the arguments after the word.
func unknownCommandError(c *cobra.Command, word string, args ...string) error {
	err := fault.New(c.Name(), fault.Invalid, "unknown command %q", word)
	word = strings.ToLower(word)
	suggest := func(sub *cobra.Command) error {
		return Hint(err, "%s", CorrectedCommand(c, sub.CommandPath(), args...))
	}
	if sub := findSubcommand(c, word); sub != nil {
		return suggest(sub)
	}

	if !c.HasParent() {
		if program := programOf(word); program != "" && program != c.Name() {
			return Hint(err, "%s %s", program, word)
		}
		if next := fileCommandHint(c, word, args); next != "" {
			return Hint(err, "%s", next)
		}
		if next := foreignCommandHint(word); next != "" {
			return Hint(err, "%s", next)
		}
	}

	if sub := findSynonym(c, word); sub != nil {
		return suggest(sub)
	}

	switch matches := findWithoutNoun(c, word); {
	case len(matches) == 1:
		return suggest(matches[0])
	case len(matches) == 2:
		return Hint(err, "%s, or %s", matches[0].CommandPath(), matches[1].CommandPath())
	case len(matches) == 3:
		return Hint(err, "%s, %s, or %s", matches[0].CommandPath(), matches[1].CommandPath(), matches[2].CommandPath())
	case len(matches) == 0:
		if sub := findMistyped(c, word); sub != nil {
			return suggest(sub)
		}
	}
	return Hint(err, "%s --help", c.CommandPath())
}

// findSubcommand returns the visible command of c with a name, or nil.
func findSubcommand(c *cobra.Command, name string) *cobra.Command {
	for _, sub := range c.Commands() {
		if (sub.Name() == name || sub.HasAlias(name)) && sub.IsAvailableCommand() {
			return sub
		}
	}
	return nil
}

// foreignCommands has first words that people know from other tools, and the way to do that with dfs.
var foreignCommands = []struct{ words, next string }{
	{"df free space usage capacity", "dfsctl status for the space of the peers, or df -h DIR for that of a directory"},
	{"log logs journal", "dfsctl events; dfsctl task logs ID for a task; journalctl -u dfsd for the service"},
	{"start init create new mount daemon", "dfsd up"},
	{"down shutdown halt quit umount unmount", "dfsd stop"},
	{"restart", "dfsd reload; or dfsd stop, then dfsd up"},
	{"enable install", "dfsd service install"},
	{"disable uninstall", "dfsd service remove"},
	{"configure settings", "dfsd config"},
	{"info health state show", "dfsctl status"},
	{"node nodes member members machine machines host hosts ping", "dfsctl peer list"},
	{"block blocks chunks extents", "dfsctl where FILE"},
	{"replica replicas replication copies", "dfsctl where FILE to see them, or dfsctl layout set DIR copies=3"},
	{"policy policies placement", "dfsctl layout get DIR to see it, or dfsctl layout set DIR policy=least-stored"},
	{"scheduler scheduling", "dfsctl sched --help for the cluster's tasks, or dfsctl sim sched for an exercise"},
	{"memory", "dfsctl mem --help for allocators, or dfsctl kv --help for shared values"},
	{"semaphore semaphores mutex", "dfsctl sem --help"},
	{"invite", "dfsctl token create"},
	{"ps job jobs", "dfsctl task list"},
	{"exec submit", "dfsctl run -- COMMAND"},
	{"kill", "dfsctl task cancel ID"},
	{"ui gui web", "dfsctl dashboard"},
	{"check verify", "dfsctl fsck for the files, or dfsd doctor for this machine"},
	{"sync flush", "dfsctl wait durable PATH"},
	{"undelete undo revert rollback", "dfsctl restore PATH"},
	{"cp copy", "dfsctl file put LOCAL PATH, or dfsctl file get PATH LOCAL; on a mount, use cp"},
	{"mkdir", "dfsctl file put LOCAL PATH makes missing directories; on a mount, use mkdir"},
	{"mv", "on a mount, use mv; without one, dfsctl file get, put and remove move a file"},
}

// fileCommands has the first words that mean a command of dfsctl file. Those work with and without a mount.
var fileCommands = []struct {
	words    string
	verb     string
	operands []string // the user's arguments replace them, from the left
	maxArgs  int
}{
	{"ls", "list", nil, 1},
	{"cat", "get", []string{"PATH", "-"}, 1},
	{"get download", "get", []string{"PATH", "."}, 2},
	{"put upload", "put", []string{"LOCAL", "PATH"}, 2},
	{"rm", "remove", []string{"PATH"}, 1},
}

// fileCommandHint returns the command line that does the work of a word of fileCommands, or "".
func fileCommandHint(c *cobra.Command, word string, args []string) string {
	for _, f := range fileCommands {
		if !slices.Contains(strings.Fields(f.words), word) {
			continue
		}
		if len(args) > f.maxArgs { // a further file must not become the target of a copy
			args = nil
		}
		missing := f.operands[min(len(args), len(f.operands)):]
		return CorrectedCommand(c, "dfsctl file "+f.verb, slices.Concat(args, missing)...)
	}
	return ""
}

// foreignCommandHint returns the next step for a word of foreignCommands, or "".
func foreignCommandHint(word string) string {
	for _, h := range foreignCommands {
		if slices.Contains(strings.Fields(h.words), word) {
			return h.next
		}
	}
	return ""
}

// synonyms has verbs that mean the same. The earlier ones are preferred.
var synonyms = []string{
	"info show status get state list describe inspect", "create add new make mk take",
	"remove delete revoke rm del destroy drop", "set put", "send push put publish", "receive pop recv",
	"cancel stop terminate pause kill abort", "start run", "logs log output tail", "restore undelete undo rollback",
	"empty clear purge",
}

// findSynonym returns the command of a noun that means the same as word, or nil.
func findSynonym(noun *cobra.Command, word string) *cobra.Command {
	for _, synonymGroup := range synonyms {
		verbs := strings.Fields(synonymGroup)
		if !noun.HasParent() || !slices.Contains(verbs, word) {
			continue
		}
		for _, verb := range verbs {
			if sub := findSubcommand(noun, verb); sub != nil {
				return sub
			}
		}
	}
	return nil
}

// findWithoutNoun returns the commands that word names if the noun before it was left out.
func findWithoutNoun(c *cobra.Command, word string) (matches []*cobra.Command) {
	for _, noun := range c.Commands() {
		if sub := findSubcommand(noun, word); sub != nil && noun.IsAvailableCommand() {
			matches = append(matches, sub)
		}
	}
	return matches
}

// findMistyped returns the command of c that word is a slip or the beginning of, or nil. A word of one or two letters
// is too near to everything. Two slips are accepted only in a long word with the right first letter.
func findMistyped(c *cobra.Command, word string) (best *cobra.Command) {
	if len(word) < 3 || len(word) > 40 {
		return nil
	}
	bestDistance := 0
	for _, sub := range c.Commands() {
		name := sub.Name()
		distance := EditDistance(word, name)
		sameFirst := word[0] == name[0]
		isCloseMatch := (distance == 1 && (sameFirst || len(word) > 4)) || (distance == 2 && sameFirst && len(word) > 5)
		if !sub.IsAvailableCommand() || (!isCloseMatch && !strings.HasPrefix(name, word)) {
			continue
		}
		if best == nil || distance < bestDistance {
			best = sub
			bestDistance = distance
		}
	}
	return best
}

// EditDistance counts the letters that must be added, removed, replaced or swapped with their neighbour to turn a into
// b.
func EditDistance(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			if i == 0 || j == 0 {
				d[i][j] = i + j
				continue
			}
			d[i][j] = min(d[i-1][j], d[i][j-1], d[i-1][j-1]) + 1
			if a[i-1] == b[j-1] {
				d[i][j] = d[i-1][j-1]
			} else if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}
