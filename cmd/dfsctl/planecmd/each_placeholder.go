package planecmd

import (
	"cmp"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

var (
	braces = regexp.MustCompile(`\$?\{[^{}]*\}`)
	// After $, the forms with # or a position are a shell's.
	placeholderForm = regexp.MustCompile(`^(?:\$?\{(|\.|/|//|/\.)|\{(-?[1-9]\d*)(|\.|/|//|/\.)|\{(#))\}$`)
	// GNU parallel replaces these too, some only with --plus. But they also occur in patterns, formats and programs.
	parallelOnly  = regexp.MustCompile(`^\{(-?\d+[#%./]*|[%#/]\S*|\+[./]+|\.{2,3})\}$`)
	perlCode      = regexp.MustCompile(`(^|[^$])\{(-?\d+)?=`) // its start: it may contain braces, or span words
	shellOperator = regexp.MustCompile(`^([\d&]?(>>?|<)(&\d|/dev/null|.*\{.*\}[^>]*)?|\|[|&]?|&&?|;)$`)
)

// placeholder stands for a part of the inputs of a task, or for the task's number.
type placeholder struct {
	part string // "", ".", "/", "//" or "/."; numberPart
	list int    // counts from 1; 0: all lists
}

const numberPart = "#"

// placeholderSyntax finds the placeholders of a command. A form such as {2} is one only if there are so many lists.
type placeholderSyntax struct{ lists int }

var oneList = placeholderSyntax{lists: 1}

// parse reads a match of braces. A negative position counts from the last list.
func (s placeholderSyntax) parse(form string) (p placeholder, ok bool) {
	m := placeholderForm.FindStringSubmatch(form)
	if m == nil {
		return p, false
	}
	p.part = m[1] + m[3] + m[4]
	if m[2] == "" {
		return p, true
	}

	p.list, _ = strconv.Atoi(m[2]) // too many digits give the limit of an int
	if p.list < 0 {
		p.list += s.lists + 1
	}
	return p, 1 <= p.list && p.list <= s.lists
}

// replace replaces each placeholder in word by its value.
func (s placeholderSyntax) replace(word string, value func(placeholder) string) string {
	return braces.ReplaceAllStringFunc(word, func(form string) string {
		p, ok := s.parse(form)
		if !ok {
			return form
		}
		dollar, _, _ := strings.Cut(form, "{")
		return dollar + value(p)
	})
}

// has reports whether words have a placeholder that is of a kind.
func (s placeholderSyntax) has(isOfKind func(placeholder) bool, words ...string) (found bool) {
	for _, word := range words {
		s.replace(word, func(p placeholder) string {
			found = found || isOfKind(p)
			return ""
		})
	}
	return found
}

// Kinds of placeholders, for has.
func anyPlaceholder(placeholder) bool  { return true }
func isNumber(p placeholder) bool      { return p.part == numberPart }
func isInput(p placeholder) bool       { return p.part != numberPart }
func isForAllLists(p placeholder) bool { return isInput(p) && p.list == 0 }

// wordForAllLists returns the placeholder that is the whole of word, if it becomes a word for each input of a task.
func (s placeholderSyntax) wordForAllLists(word string) (p placeholder, ok bool) {
	p, ok = s.parse(word)
	return p, ok && isForAllLists(p) && word[0] != '$'
}

// checkSeveralLists refuses a placeholder for all lists where only one name fits: in a longer word, or in a path of a
// flag. GNU parallel would divide the word between the inputs.
func (s placeholderSyntax) checkSeveralLists(command, paths []string) error {
	singleNames := slices.DeleteFunc(slices.Clone(command), func(word string) bool {
		_, ok := s.wordForAllLists(word)
		return ok
	})

	for _, word := range append(singleNames, paths...) {
		if s.lists > 1 && s.has(isForAllLists, word) {
			return cli.Hint(refusal("%s would get the inputs of all %d lists", cli.ShellQuote(word), s.lists),
				"give each placeholder the number of its list, as in {1}-{2.}")
		}
	}
	return nil
}

// warnings returns a warning for each form in words that stays text, although it works in GNU parallel.
func (s placeholderSyntax) warnings(words []string) (warnings []string) {
	const supportedForms = "{} is the input and {#} its number, and --dry-run shows the commands"
	warn := func(form, advice string) {
		text := cli.ShellQuote(form) + " stays text, unlike in GNU parallel; " + advice
		if !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}

	for _, word := range words {
		if shellOperator.MatchString(word) {
			warn(word, "it needs a shell: "+shellExample)
		}
		if perlCode.MatchString(word) {
			warn("{= =}", supportedForms)
		}
		for _, form := range braces.FindAllString(word, -1) {
			if _, ok := s.parse(form); !ok && parallelOnly.MatchString(form) {
				warn(form, supportedForms)
			}
		}
	}
	return warnings
}

const shellExample = `sh -c 'gzip <"$1" >"$2"' sh {} {.}.gz`

// expand replaces the placeholders in the words of a task. No input is divided, and the name of a file does not become
// a flag. A word such as {} becomes a word for each of the inputs.
func (s placeholderSyntax) expand(words, inputs []string, number int) (expanded []string) {
	for _, word := range words {
		if p, ok := s.wordForAllLists(word); ok {
			for _, input := range inputs {
				expanded = append(expanded, avoidFlag(partOf(input, p.part), input))
			}
			continue
		}

		leadingInput := ""
		text := s.replace(word, func(p placeholder) string {
			if isNumber(p) {
				return strconv.Itoa(number)
			}
			input := inputs[max(p.list, 1)-1]
			leadingInput = cmp.Or(leadingInput, input)
			return partOf(input, p.part)
		})
		if !strings.HasPrefix(word, "-") {
			text = avoidFlag(text, leadingInput)
		}
		expanded = append(expanded, text)
	}
	return expanded
}

// partOf returns the part of an input that a placeholder names.
func partOf(input, part string) string {
	_, base := path.Split(input)
	ext := path.Ext(strings.TrimLeft(base, "."))
	switch part {
	case ".":
		return strings.TrimSuffix(input, ext)
	case "/":
		return base
	case "//":
		return dirname(input)
	case "/.":
		return strings.TrimSuffix(base, ext)
	}
	return input
}

// avoidFlag puts ./ before a word that begins with a dash, if the input from which it was made is a file.
func avoidFlag(word, input string) string {
	if !strings.HasPrefix(word, "-") {
		return word
	}
	if _, err := os.Lstat(input); err != nil {
		return word
	}
	return "./" + word
}

// dirname is dirname(1). Unlike path.Dir, it ignores slashes at the end, and does not resolve "..".
func dirname(name string) string {
	dir, _ := path.Split(strings.TrimRight(name, "/"))
	dir = strings.TrimRight(dir, "/")
	if path.IsAbs(name) {
		return cmp.Or(dir, "/")
	}
	return cmp.Or(dir, ".")
}

var (
	shellName  = regexp.MustCompile(`(^|/)(a|ba|da|fi|k|z)?sh$`)
	scriptFlag = regexp.MustCompile(`^-[a-zA-Z]*c[a-zA-Z]*$`)
	shellFlag  = regexp.MustCompile(`^(--|[-+][a-zA-Z]*)$`)
)

// checkScript refuses an input in the script of "sh -c". The shell would divide a name there, or run parts of it.
func (s placeholderSyntax) checkScript(command []string) error {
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
	if i >= len(args) {
		return nil
	}

	if !s.has(isInput, args[i]) {
		return nil
	}
	return cli.Hint(fault.New("run", fault.Invalid, "the shell would read the inputs as a part of its script"),
		"pass them as arguments: %s", shellExample)
}
