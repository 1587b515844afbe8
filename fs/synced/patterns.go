package synced

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/net/fault"
	"dfs/net/glob"
)

const anyDirs = "**"

// ignoreRule selects paths that are left alone.
type ignoreRule struct {
	Given string   `json:"given"`         // the user's pattern, from which it stems
	Dir   []byte   `json:"dir,omitempty"` // the path from which it counts, with a last slash; it need not be UTF-8
	Parts []string `json:"parts"`         // a pattern for each name below Dir, or anyDirs

	Unsure bool `json:"unsure,omitempty"` // Dir may be a new directory with the number of a removed one
}

// ignoreRules is a list of rules.
type ignoreRules []ignoreRule

// editorFiles are the lock and swap files of Vim, Emacs, Kate, GNOME, LibreOffice and Microsoft Office.
var editorFiles = []string{
	".*.sw[a-px]", ".#*", "#*#", ".*.kate-swp", ".goutputstream-*", ".~lock.*#", "~$*",
}

var escapeLiteral = strings.NewReplacer(`[`, `\[`, `\`, `\\`)

// parsePatterns also reads a pattern that begins with one of tops as the rest of that path.
func parsePatterns(list []string, tops ...string) (rules ignoreRules, _ error) {
	for _, given := range slices.Concat(editorFiles, list) {
		pattern := strings.TrimPrefix(path.Clean(given), "/")
		_, err := glob.Match(pattern, "")
		if pattern == "" || pattern == "." || isOutside(pattern) {
			err = errors.New("it matches nothing in the folder")
		}
		if err != nil {
			return nil, fault.Advise(fmt.Errorf("cannot ignore %q: %w", given, err),
				"give a name like node_modules or '*.o', or a path in the folder like photos/raw")
		}

		if !strings.Contains(strings.TrimRight(given, "/"), "/") {
			pattern = anyDirs + "/" + pattern
		}

		rules = append(rules, ignoreRule{Given: given, Parts: strings.Split(pattern, "/")})
		for _, top := range tops {
			if rest, inside := strings.CutPrefix(path.Clean(given), top+"/"); inside {
				rules = append(rules, ignoreRule{Given: given, Parts: strings.Split(rest, "/")})
				if plain := escapeLiteral.Replace(rest); plain != rest { // the shell completes a name like "tax [2020]"
					rules = append(rules, ignoreRule{Given: given, Parts: strings.Split(plain, "/")})
				}
			}
		}
	}
	return rules, nil
}

// matchesAnywhere reports whether the rule looks only at the last name.
func (r ignoreRule) matchesAnywhere() bool {
	return len(r.Dir) == 0 && len(r.Parts) == 2 && r.Parts[0] == anyDirs
}

// matchedPartCounts returns each number of parts that a path can use up.
func (r ignoreRule) matchedPartCounts(p string) (used []int) {
	below, inside := strings.CutPrefix(p+"/", string(r.Dir))
	if !inside {
		return nil
	}
	used = []int{0}
	for name := range strings.FieldsFuncSeq(below, func(c rune) bool { return c == '/' }) {
		var next []int
		for _, i := range used {
			for ; i < len(r.Parts)-1 && r.Parts[i] == anyDirs; i++ {
				next = append(next, i)
			}
			if i < len(r.Parts) && matches(r.Parts[i], name) {
				next = append(next, i+1)
			}
		}
		slices.Sort(next)
		used = slices.Compact(next)
	}
	return used
}

func (r ignoreRule) match(p string) bool {
	if r.matchesAnywhere() && matches(r.Parts[1], path.Base(p)) {
		return true
	}
	if len(r.Dir) == 0 && strings.Contains(r.Given, "/") && matches(strings.Join(r.Parts, "/"), p) {
		return true // a class may match a slash, or have one
	}
	return !r.matchesAnywhere() && slices.Contains(r.matchedPartCounts(p), len(r.Parts))
}

func matches(pattern, name string) bool {
	is, _ := glob.Match(pattern, name)
	return is || pattern == name // such as "Film [2020]"
}

// match looks only at the path itself, not at its parents.
func (r ignoreRules) match(p string) bool {
	return slices.ContainsFunc(r, func(u ignoreRule) bool { return u.match(p) })
}

// covers reports whether a path or one of its parents is left alone. Patterns take nothing out of a git directory.
func (r ignoreRules) covers(p string) bool {
	for ; p != "." && p != "/"; p = path.Dir(p) {
		if strings.HasPrefix(path.Base(p), StateDir) || (!inGitDir(p) && r.match(p)) {
			return true
		}
	}
	return false
}

// split returns the rules that stem from a pattern of the list, and the others.
func (r ignoreRules) split(list []string) (listed, others ignoreRules) {
	for _, rule := range r {
		if slices.Contains(list, rule.Given) {
			listed = append(listed, rule)
		} else {
			others = append(others, rule)
		}
	}
	return listed, others
}
