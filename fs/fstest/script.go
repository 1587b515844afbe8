package fstest

import (
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// The conformance cases are text, in cases/*.txt, with one file for each group of system calls. A line without
// indentation names a case. The indented lines below it are its steps, which run in a new, empty directory. Line ends
// or " ; " separate steps.
//
//	a file replaces a file
//		write a one ; write b two
//		rename a b marks .:mc b>b:-
//		read b = one ; stat a = ENOENT
//		! ext4: why this does not hold there
//
// A step is a call with its arguments, listed in play.go and verbs_linux.go, then the expected result:
//
//	call args                         succeeds
//	call args = ENOENT                fails with this errno; ENOTEMPTY|EEXIST allows both
//	call args = words                 succeeds and returns these words
//	stat f = type:file blocks:<9      succeeds, and the named values are these; < > ! compare
//	call args marks d:mc a>b:c f:-    succeeds, and changes exactly these timestamps: mtime and ctime of d,
//	                                  ctime of the file that was a and is now b, and none of f
//	as 1000:1000,27 call args ...     the same as another user
//
// Words are separated by spaces, or quoted as in Go. {x*300} is 300 times x. As data, @7:4096 is 4096 bytes derived
// from seed 7. A path @h/f begins at the open directory h. A case with an exception for "quick" only runs in long runs.
// With one for "quick-kernel", make test-all plays it on the core, too. One for "short" leaves it out of make test.

// Script is one conformance case.
type Script struct {
	Name  string            // "rename/a file replaces a file"
	Not   map[string]string // by place, why the case does not hold there
	steps []scriptStep
}

// scriptStep is one step of a script.
type scriptStep struct {
	text           string
	credentials    []uint32 // uid, gid, supplementary groups; nil for the current user
	verb           string
	args           []string
	wants          []string // nil: success with any result
	timestampMarks []timestampMark
}

// timestampMark lists the timestamps of a file that a step changes.
type timestampMark struct{ before, after, changed string }

//go:embed cases/*.txt
var caseFiles embed.FS

// Scripts returns the conformance cases, in the order of their files.
func Scripts() ([]Script, error) {
	names, err := fs.Glob(caseFiles, "cases/*.txt")
	if err != nil {
		return nil, err
	}
	var all []Script
	for _, name := range names {
		text, err := caseFiles.ReadFile(name)
		if err != nil {
			return nil, err
		}
		list, err := parseCases(strings.TrimSuffix(path.Base(name), ".txt"), string(text))
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// mustLoadScripts is Scripts for tests.
func mustLoadScripts(t *testing.T) []Script {
	t.Helper()
	all, err := Scripts()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// parseCases reads one file of cases. An exception before the first case applies to all of them.
func parseCases(group, text string) (list []Script, err error) {
	commonExceptions := map[string]string{}
	seen := map[string]bool{}

	for i, line := range strings.Split(text, "\n") {
		lineError := func(format string, args ...any) error {
			return fmt.Errorf("cases/%s.txt:%d: %s", group, i+1, fmt.Sprintf(format, args...))
		}
		trimmed := strings.TrimSpace(line)
		switch indented := line != strings.TrimLeft(line, "\t "); {
		case trimmed == "" || trimmed[0] == '#':
		case trimmed[0] == '!':
			place, why, ok := strings.Cut(strings.TrimSpace(trimmed[1:]), ": ")
			if !ok {
				return nil, lineError("an exception has the form ! place: reason")
			}
			exceptions := commonExceptions
			if indented && len(list) > 0 {
				exceptions = list[len(list)-1].Not
			}
			exceptions[place] = why
		case !indented:
			if seen[trimmed] {
				return nil, lineError("another case has this name")
			}
			seen[trimmed] = true
			caseExceptions := map[string]string{}
			maps.Copy(caseExceptions, commonExceptions)
			list = append(list, Script{Name: group + "/" + trimmed, Not: caseExceptions})
		case len(list) == 0:
			return nil, lineError("a step before the first case")
		default:
			steps, err := parseSteps(trimmed)
			if err != nil {
				return nil, lineError("%v", err)
			}
			s := &list[len(list)-1]
			s.steps = append(s.steps, steps...)
		}
	}
	return list, nil
}

func parseSteps(line string) (steps []scriptStep, err error) {
	words, err := splitWords(line)
	if err != nil {
		return nil, err
	}
	for len(words) > 0 {
		n := slices.Index(words, ";")
		rest := []string(nil)
		if n >= 0 {
			words, rest = words[:n], words[n+1:]
		}
		s, err := parseStep(words)
		if err != nil {
			return nil, err
		}
		steps = append(steps, s)
		words = rest
	}
	return steps, nil
}

func parseStep(words []string) (s scriptStep, err error) {
	s.text = strings.Join(words, " ")
	if i := slices.Index(words, "marks"); i >= 0 {
		for _, w := range words[i+1:] {
			files, moved, ok := strings.Cut(w, ":")
			if !ok {
				return s, fmt.Errorf("%q names no timestamps", w)
			}
			before, after, renamed := strings.Cut(files, ">")
			if !renamed {
				after = before
			}
			s.timestampMarks = append(s.timestampMarks, timestampMark{before, after, strings.Trim(moved, "-")})
		}
		words = words[:i]
	}

	if i := slices.Index(words, "="); i >= 0 {
		words, s.wants = words[:i], words[i+1:]
	}

	if len(words) > 2 && words[0] == "as" {
		for _, w := range strings.FieldsFunc(words[1], func(r rune) bool { return r == ':' || r == ',' }) {
			id, err := strconv.ParseUint(w, 10, 32)
			if err != nil {
				return s, err
			}
			s.credentials = append(s.credentials, uint32(id))
		}
		if len(s.credentials) < 2 {
			return s, fmt.Errorf("as needs UID:GID")
		}
		words = words[2:]
	}

	if len(words) == 0 {
		return s, fmt.Errorf("%q calls nothing", s.text)
	}
	s.verb = words[0]
	s.args = words[1:]
	return s, nil
}

var (
	wordPattern   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)
	repeatPattern = regexp.MustCompile(`\{([^{}]+)\*(\d+)\}`)
)

// splitWords splits a line into words.
func splitWords(line string) (words []string, err error) {
	for _, w := range wordPattern.FindAllString(line, -1) {
		if w[0] == '"' {
			if w, err = strconv.Unquote(w); err != nil {
				return nil, err
			}
		}
		w = repeatPattern.ReplaceAllStringFunc(w, func(r string) string {
			m := repeatPattern.FindStringSubmatch(r)
			n, _ := strconv.Atoi(m[2])
			return strings.Repeat(m[1], n)
		})
		words = append(words, w)
	}
	return words, nil
}

var seededBytes = regexp.MustCompile(`@(\d+):(\d+)`)

// expandData returns the bytes that a word stands for.
func expandData(word string) []byte {
	return seededBytes.ReplaceAllFunc([]byte(word), func(m []byte) []byte {
		parts := seededBytes.FindSubmatch(m)
		seed, _ := strconv.ParseUint(string(parts[1]), 10, 64)
		n, _ := strconv.Atoi(string(parts[2]))
		return SeededBytes(seed, n)
	})
}

// appliesTo reports whether the case is to run at a place.
func (s Script) appliesTo(place string) bool {
	return s.Not[place] == "" && (s.Not["quick"] == "" || isLongRun()) && (s.Not["short"] == "" || testenv.All()) &&
		(s.Not["quick-kernel"] == "" || isLongRun() || (place == "core" && testenv.All()))
}

// isLongRun reports whether this is a long run.
func isLongRun() bool { return os.Getenv("DFS_SOAK") != "" }
