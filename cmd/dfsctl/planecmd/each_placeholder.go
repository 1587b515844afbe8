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
	// The position 1 or -1 names the only list of inputs. After $, the forms with # or a position are a shell's.
	placeholder = regexp.MustCompile(`^(?:\$?\{(|\.|/|//|/\.)|\{-?1(\.|/|//|/\.)|\{(#))\}$`)
	// GNU parallel replaces these too, some only with --plus. But they also occur in patterns, formats and programs.
	parallelOnly  = regexp.MustCompile(`^\{(-?\d+[#%./]*|[%#/]\S*|\+[./]+|\.{2,3})\}$`)
	perlCode      = regexp.MustCompile(`(^|[^$])\{(-?\d+)?=`) // its start: it may contain braces, or span words
	shellOperator = regexp.MustCompile(`^([\d&]?(>>?|<)(&\d|/dev/null|.*\{.*\}[^>]*)?|\|[|&]?|&&?|;)$`)
)

// replacePlaceholders replaces each placeholder by the value of its kind: "", ".", "/", "//", "/." or "#".
func replacePlaceholders(word string, value func(kind string) string) string {
	return braces.ReplaceAllStringFunc(word, func(form string) string {
		m := placeholder.FindStringSubmatch(form)
		if m == nil {
			return form
		}
		dollar, _, _ := strings.Cut(form, "{")
		return dollar + value(m[1]+m[2]+m[3])
	})
}

// hasPlaceholders reports whether words have a placeholder for the input or a part of it, and one for its number.
func hasPlaceholders(words ...string) (input, number bool) {
	for _, word := range words {
		replacePlaceholders(word, func(kind string) string {
			input = input || kind != "#"
			number = number || kind == "#"
			return ""
		})
	}
	return input, number
}

func hasAnyPlaceholder(words ...string) bool {
	input, number := hasPlaceholders(words...)
	return input || number
}

// unsupportedFormWarnings returns a warning for each form in words that stays text, although it works in GNU parallel.
func unsupportedFormWarnings(words []string) (warnings []string) {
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
			if parallelOnly.MatchString(form) && !placeholder.MatchString(form) {
				warn(form, supportedForms)
			}
		}
	}
	return warnings
}

const shellExample = `sh -c 'gzip <"$1" >"$2"' sh {} {.}.gz`

// expandPlaceholders replaces the placeholders in words. No word is divided, and the name of a file does not become a
// flag.
func expandPlaceholders(words []string, input string, number int) (expanded []string) {
	_, base := path.Split(input)
	ext := path.Ext(strings.TrimLeft(base, "."))
	parts := map[string]string{
		"":   input,
		".":  strings.TrimSuffix(input, ext),
		"/":  base,
		"//": dirname(input),
		"/.": strings.TrimSuffix(base, ext),
		"#":  strconv.Itoa(number),
	}
	for _, word := range words {
		text := replacePlaceholders(word, func(kind string) string { return parts[kind] })
		if strings.HasPrefix(text, "-") && !strings.HasPrefix(word, "-") {
			if _, err := os.Lstat(input); err == nil {
				text = "./" + text
			}
		}
		expanded = append(expanded, text)
	}
	return expanded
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
	if i >= len(args) {
		return nil
	}

	if input, _ := hasPlaceholders(args[i]); !input {
		return nil
	}
	return cli.Hint(fault.New("run", fault.Invalid, "the shell would read the inputs as a part of its script"),
		"pass them as arguments: %s", shellExample)
}
