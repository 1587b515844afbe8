package slurm

import (
	"fmt"
	"strings"
)

// rule says how to read an option into a T.
type rule[T any] struct {
	isSwitch    bool                         // it takes no value, or one only after "="
	takesSuffix bool                         // a switch whose letter may be followed by a value, as in -K1
	set         func(*T, string) (err error) // nil: the option is ignored
}

func isOption(word string) bool { return len(word) > 1 && word[0] == '-' }

// readOption reads the option with which words begin, as getopt_long does. It returns the option's long name, its
// value, and the remaining words.
func readOption[T any](
	words []string, rules map[string]rule[T], namesByLetter map[byte]string,
) (name, value string, rest []string, err error) {
	word, rest := words[0], words[1:]

	var hasValue bool
	if long, ok := strings.CutPrefix(word, "--"); ok {
		name, value, hasValue = strings.Cut(long, "=")
		name = longName(rules, name)
	} else {
		name = namesByLetter[word[1]]
		value = word[2:]
		hasValue = value != ""
		if hasValue && rules[name].isSwitch && !rules[name].takesSuffix { // more letters follow, as in -Qv
			rest = append([]string{"-" + value}, rest...)
			value = ""
		}
	}

	switch {
	case name == "":
		return "", "", nil, fmt.Errorf("dfs cannot obey %q", word)
	case hasValue || rules[name].isSwitch:
		return name, value, rest, nil
	case len(rest) == 0:
		return "", "", nil, fmt.Errorf("--%s needs a value", name)
	}
	return name, rest[0], rest[1:], nil
}

// longName returns the option that has this name or alone begins with it, or "".
func longName[T any](rules map[string]rule[T], prefix string) (name string) {
	if _, ok := rules[prefix]; ok {
		return prefix
	}

	for candidate := range rules {
		if !strings.HasPrefix(candidate, prefix) {
			continue
		}
		if name != "" {
			return ""
		}
		name = candidate
	}
	return name
}
