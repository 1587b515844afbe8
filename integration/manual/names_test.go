package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// cliNames contains the commands and flags of the programs.
type cliNames struct {
	roots map[string]command
	flags map[string]bool // flags of any command
	codes map[string]bool
}

var exitCodePattern = regexp.MustCompile(`[Ee]xit\s+codes?\s+(\d+)`)

func newCLINames(manuals []programManual) cliNames {
	names := cliNames{map[string]command{}, map[string]bool{"help": true}, map[string]bool{}}
	for _, manual := range manuals {
		names.roots[manual.Root.Path] = manual.Root
		names.add(manual.Root)
		for _, exitCode := range manual.ExitCodes {
			names.codes[fmt.Sprint(exitCode.Code)] = true
		}
	}
	return names
}

func (n cliNames) add(c command) {
	help := c.Long + c.Short
	for _, f := range append(slices.Clone(c.Flags), c.Global...) {
		n.flags[f.Name] = true
		help += "\n" + f.Usage
	}
	for _, m := range exitCodePattern.FindAllStringSubmatch(help, -1) {
		n.codes[m[1]] = true
	}
	for _, sub := range c.Commands {
		n.add(sub)
	}
}

// addSlurmOptions adds the options of #SBATCH and srun, which are the keys of tables in the given source.
func (n cliNames) addSlurmOptions(source []byte) {
	for _, m := range regexp.MustCompile(`(?m)^\t"([a-z-]+)": `).FindAllSubmatch(source, -1) {
		n.flags[string(m[1])] = true
	}
}

var (
	commandPattern    = regexp.MustCompile(`(?:^|[\s(;&|])(?:\S*/)?(dfsd|dfsctl|dfsplane)(?: (.*)|$)`)
	longFlagPattern   = regexp.MustCompile(`(?:^|[\s(\[])--([a-z][a-z0-9-]*)`)
	quotedFlagPattern = regexp.MustCompile(`(--[a-z-]+|set [a-z-]+) '[^']*'`) // a quoted value is one word
	commandSeparators = []string{"|", "||", "&&", "&", ";", "--", ">", ">>", "<", "2>", "#"}
)

// findUnknown lists the unknown commands and flags in a line of code.
func (n cliNames) findUnknown(line string) (faults []string) {
	line, _, _ = strings.Cut(line, " # ") // a shell comment
	m := commandPattern.FindStringSubmatch(line)
	if m == nil {
		if strings.HasPrefix(line, "--") { // a flag without a command
			for _, f := range longFlagPattern.FindAllStringSubmatch(line, -1) {
				if !n.flags[f[1]] {
					faults = append(faults, "no command has the flag --"+f[1])
				}
			}
		}
		return faults
	}

	if next := commandPattern.FindStringIndex(m[2]); next != nil { // a line with several commands
		faults = n.findUnknown(m[2][next[0]:])
		m[2] = m[2][:next[0]]
	}
	return append(n.checkWords(n.roots[m[1]],
		strings.Fields(quotedFlagPattern.ReplaceAllString(m[2], "$1 TEXT"))), faults...)
}

// checkWords follows the words of a command line, beginning at command c.
func (n cliNames) checkWords(c command, words []string) (faults []string) {
	flags := slices.Concat(c.Flags, c.Global, []flagInfo{{Name: "help"}})
	expectValue := false // the next word is the value of a flag
	for _, word := range words {
		trimmed := strings.TrimRight(word, `;,.:)"'`)
		switch {
		case slices.Contains(commandSeparators, word):
			return faults
		case expectValue:
			expectValue = false
		case strings.HasPrefix(word, "-") && word != "-":
			name, _, hasValue := strings.Cut(strings.TrimLeft(trimmed, "-"), "=")
			i := slices.IndexFunc(flags, func(f flagInfo) bool {
				return f.Name == name || (f.Letter != "" && strings.Contains(name, f.Letter))
			})
			if i < 0 {
				return append(faults, fmt.Sprintf("%s has no flag %s", c.Path, trimmed))
			}
			expectValue = !hasValue && flags[i].Value != ""
		case len(c.Commands) == 0: // an argument
		case strings.Contains(trimmed, "|"): // alternatives in one word
			for _, alternative := range strings.Split(trimmed, "|") {
				faults = append(faults, n.checkWords(c, []string{alternative})...)
			}
			return faults
		default:
			i := slices.IndexFunc(c.Commands,
				func(sub command) bool { return strings.HasSuffix(sub.Path, " "+trimmed) })
			if i < 0 {
				if trimmed == "help" || trimmed == "completion" || trimmed == strings.ToUpper(trimmed) {
					return faults
				}
				return append(faults, fmt.Sprintf("%s has no command %s", c.Path, trimmed))
			}

			parentFlags := c.Flags
			c = c.Commands[i]
			flags = slices.DeleteFunc(flags, func(f flagInfo) bool { return slices.Contains(parentFlags, f) })
			flags = slices.Concat(flags, c.Flags, c.Global)
		}

		if trimmed != word && strings.ContainsAny(word[len(trimmed):], `;)`) {
			return faults
		}
	}
	return faults
}
