// Package slurm reads job scripts for the cluster scheduler Slurm, by the rules of its command sbatch. Parse finds the
// options in a script's #SBATCH lines, and Script.Job says what they ask for. A Pattern is a file name such as
// "%x-%j.out". ParseStep reads the arguments of srun with the same parser.
//
// An option that dfs can neither obey nor safely ignore is an error that names its line.
package slurm

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Line is a line of a script.
type Line struct {
	Number int // from 1
	Text   string
}

// Error says why a line of a script cannot be obeyed.
type Error struct {
	Line   Line
	Reason string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, %q: %s", e.Line.Number, e.Line.Text, e.Reason)
}

// Errors has all lines of a script that cannot be obeyed.
type Errors []*Error

func (e Errors) Error() string {
	if len(e) == 1 {
		return e[0].Error()
	}

	text := "these lines cannot be obeyed:"
	for _, err := range e {
		text += "\n  " + err.Error()
	}
	return text
}

// Script is a job script.
type Script struct {
	Misplaced []Line // #SBATCH lines that sbatch ignores, because they are indented or follow a command
	FirstCRLF Line   // the first command that ends with CR LF, or zero

	options   []option
	malformed Errors // #SBATCH lines that could not be read to their end
	code      []Line // the lines that are neither blank nor comments
}

// option is an option in an #SBATCH line.
type option struct {
	name  string // the long one, without dashes
	value string
	line  Line
}

const directive = "#SBATCH"

// beginsText reports whether a line may begin a here-document or a long string, in which a script writes another one.
func beginsText(line string) bool {
	return strings.Contains(line, "<<") || strings.Count(line, `"`)%2 == 1 || strings.Count(line, "'")%2 == 1
}

// Parse returns nil if text is no job script.
func Parse(text string) *Script {
	if firstLine, _, _ := strings.Cut(text, "\n"); strings.Contains(firstLine, "\x00") { // a compiled program
		return nil
	}

	s := &Script{}
	hasDirective := false
	mayBeQuoted := false
	for i, raw := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line := Line{Number: i + 1, Text: strings.TrimSpace(raw)}
		arguments, isDirective := strings.CutPrefix(line.Text, directive)
		isDirective = isDirective && (arguments == "" || strings.ContainsAny(arguments[:1], " \t-"))

		switch {
		case isDirective && len(s.code) == 0 && strings.HasPrefix(raw, directive):
			hasDirective = true
			if err := s.addOptions(line, arguments); err != nil {
				s.malformed = append(s.malformed, &Error{line, err.Error()})
			}
		case isDirective && !mayBeQuoted:
			s.Misplaced = append(s.Misplaced, line)
		case line.Text != "" && line.Text[0] != '#':
			s.code = append(s.code, line)
			if strings.HasSuffix(raw, "\r") {
				s.FirstCRLF = cmp.Or(s.FirstCRLF, line)
			}
			mayBeQuoted = mayBeQuoted || beginsText(line.Text)
		}
	}

	if !hasDirective && len(s.Misplaced) == 0 {
		return nil
	}
	return s
}

// addOptions reads the arguments of one line.
func (s *Script) addOptions(line Line, arguments string) error {
	words, err := splitWords(arguments)
	if err != nil {
		return err
	}

	for len(words) > 0 {
		switch word := words[0]; {
		case strings.EqualFold(word, "hetjob"), strings.EqualFold(word, "packjob"):
			return errOneNode
		case !isOption(word):
			return fmt.Errorf("%q is no option", word)
		}

		o := option{line: line}
		o.name, o.value, words, err = readOption(words, rules, namesByLetter)
		if err != nil {
			return err
		}
		s.options = append(s.options, o)
	}
	return nil
}

// splitWords splits text at spaces, up to a comment. Quotes and backslashes protect characters. Nothing is expanded.
func splitWords(text string) (words []string, err error) {
	var word []byte
	endWord := func() {
		if len(word) > 0 {
			words = append(words, string(word))
		}
		word = nil
	}

	var quote byte
	for i := 0; i < len(text) && (quote != 0 || text[i] != '#'); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			word = append(word, text[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word = append(word, c)
		case c == '"' || c == '\'':
			quote = c
		case c == ' ' || c == '\t':
			endWord()
		default:
			word = append(word, c)
		}
	}

	if quote != 0 {
		return nil, errors.New("a quote is not closed")
	}
	endWord()
	return words, nil
}

// Drop removes the options with these long names, such as "time". Job then does not check their values.
func (s *Script) Drop(names ...string) {
	s.options = slices.DeleteFunc(s.options, func(o option) bool { return slices.Contains(names, o.name) })
}

// Find returns the line of the option with this long name. Of several, the last one counts.
func (s *Script) Find(name string) (line Line, ok bool) {
	for _, o := range slices.Backward(s.options) {
		if o.name == name {
			return o.line, true
		}
	}
	return Line{}, false
}

var moduleCommand = regexp.MustCompile(`(^|[;&|]\s*)(module|ml)\s+[\w-]`)

// FindModule returns the first line that uses the command "module", with which computing centres offer programs.
func (s *Script) FindModule() (line Line, ok bool) {
	i := slices.IndexFunc(s.code, func(line Line) bool { return moduleCommand.MatchString(line.Text) })
	if i < 0 {
		return Line{}, false
	}
	return s.code[i], true
}
