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

func newCLINames(all []programManual) cliNames {
	n := cliNames{map[string]command{}, map[string]bool{"help": true}, map[string]bool{}}
	for _, p := range all {
		n.roots[p.Root.Path] = p.Root
		n.add(p.Root)
		for _, x := range p.ExitCodes {
			n.codes[fmt.Sprint(x.Code)] = true
		}
	}
	return n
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
	value := false // the next word is the value of a flag
	for _, word := range words {
		end := strings.TrimRight(word, `;,.:)"'`)
		switch {
		case slices.Contains(commandSeparators, word):
			return faults
		case value:
			value = false
		case strings.HasPrefix(word, "-") && word != "-":
			name, _, given := strings.Cut(strings.TrimLeft(end, "-"), "=")
			i := slices.IndexFunc(flags, func(f flagInfo) bool {
				return f.Name == name || (f.Letter != "" && strings.Contains(name, f.Letter))
			})
			if i < 0 {
				return append(faults, fmt.Sprintf("%s has no flag %s", c.Path, end))
			}
			value = !given && flags[i].Value != ""
		case len(c.Commands) == 0: // an argument
		case strings.Contains(end, "|"): // alternatives in one word
			for _, one := range strings.Split(end, "|") {
				faults = append(faults, n.checkWords(c, []string{one})...)
			}
			return faults
		default:
			i := slices.IndexFunc(c.Commands, func(x command) bool { return strings.HasSuffix(x.Path, " "+end) })
			if i < 0 {
				if end == "help" || end == "completion" || end == strings.ToUpper(end) {
					return faults
				}
				return append(faults, fmt.Sprintf("%s has no command %s", c.Path, end))
			}

			own := c.Flags
			c = c.Commands[i]
			flags = slices.DeleteFunc(flags, func(f flagInfo) bool { return slices.Contains(own, f) })
			flags = slices.Concat(flags, c.Flags, c.Global)
		}

		if end != word && strings.ContainsAny(word[len(end):], `;)`) {
			return faults
		}
	}
	return faults
}
