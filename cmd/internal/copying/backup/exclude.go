package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
	"dfs/net/glob"
)

const (
	excludeSuffix  = ".exclude"  // of a file with the patterns of a backup
	restoredSuffix = ".restored" // likewise, from a restore for the backup that continues it
)

// planExclude takes the given patterns, or else those of the last run. A new backup inherits those of a restore, but
// none from a removed backup.
func (r *backupRun) planExclude(known bool) error {
	suffix := restoredSuffix
	if known {
		suffix = excludeSuffix
	}

	if r.Exclude == nil {
		raw, err := os.ReadFile(filepath.Join(r.stateDir(), r.result.ID+suffix))
		if !errors.Is(err, fs.ErrNotExist) && (err != nil || json.Unmarshal(raw, &r.result.Exclude) != nil) {
			r.Note("the patterns of --exclude cannot be read, so this run leaves nothing out")
			r.result.Exclude = nil
		}
	}

	top := filepath.ToSlash(filepath.Join(r.status.Self.Mount, r.Dir))
	for _, given := range r.Exclude {
		if given == "" {
			continue
		}
		pattern := path.Clean(filepath.ToSlash(given))
		if strings.HasPrefix(pattern+"/", top+"/") {
			pattern = path.Join("/", pattern[len(top):])
		} else if strings.HasPrefix(filepath.ToSlash(given), "./") {
			pattern = path.Join("/", pattern)
		}

		if pattern == "/" || pattern[0] == '!' || slices.ContainsFunc(strings.Split(pattern, "/"), isBadPatternPart) {
			return fault.New("--exclude", fault.Invalid,
				"%q: write a name such as '*.iso', or a path within the directory such as /films", given)
		}
		r.result.Exclude = append(r.result.Exclude, pattern)
	}
	return nil
}

func isBadPatternPart(part string) bool {
	_, err := glob.Match(part, "")
	return err != nil || part == "." || part == ".." || !utf8.ValidString(part)
}

// storeExclude keeps the patterns for later runs.
func (r *backupRun) storeExclude() error {
	if r.Exclude == nil && r.knownToCluster.Load() {
		return nil
	}
	return writePatterns(r.stateDir(), r.result.ID+excludeSuffix, r.result.Exclude)
}

func writePatterns(folder, name string, patterns []string) error {
	if len(patterns) == 0 {
		return disk.RemoveSynced(filepath.Join(folder, name))
	}
	raw, err := json.Marshal(patterns)
	if err != nil {
		return err
	}
	return disk.Replace(folder, name, raw)
}

// escapeBrackets returns the reading of a pattern in which brackets stand for themselves, as in "Film [2020]".
var escapeBrackets = strings.NewReplacer(`\\`, `\\`, `\[`, `\[`, "[", "[[]").Replace

// matchesPattern reports whether a pattern matches a path in the directory. With **, restic may match more.
func matchesPattern(pattern, filePath string) bool {
	if !path.IsAbs(pattern) {
		parts := strings.Split(filePath, "/")
		filePath = path.Join(parts[max(0, len(parts)-1-strings.Count(pattern, "/")):]...)
	}
	ok, _ := glob.Match(pattern, filePath) // planExclude has checked it
	return ok
}

// isExcluded reports whether a path is sure to be left out, and notes the readings that match it.
func (r *backupRun) isExcluded(filePath string) (excluded bool) {
	for _, pattern := range r.result.Exclude {
		literal := escapeBrackets(pattern)
		if matchesPattern(literal, filePath) {
			r.matchedPatterns[literal] = true
			excluded = true
		} else if literal != pattern && matchesPattern(pattern, filePath) {
			r.matchedPatterns[pattern] = true
		}
	}
	return excluded
}

// resticPatterns returns the patterns for restic, after the survey. If a name has the brackets of a pattern, they are
// no set of characters: "Film [2020]" must not leave out "Film 2".
func (r *backupRun) resticPatterns() (patterns []string) {
	for _, pattern := range r.result.Exclude {
		literal := escapeBrackets(pattern)
		patterns = append(patterns, literal)
		if r.matchedPatterns[literal] {
			continue
		}
		if pattern != literal {
			patterns = append(patterns, glob.FromShell(pattern))
		}
		if r.Exclude != nil && !r.matchedPatterns[pattern] && !strings.Contains(pattern, "**") {
			r.Note("--exclude " + cli.ShellQuote(pattern) + " leaves out nothing at present")
		}
	}
	return patterns
}

// excludeFlags ties patterns to the directory of a run. restic matches whole paths, so a plain ".*" would match
// .snapshots, and leave out everything.
func excludeFlags(dir string, patterns []string) (flags []string) {
	dir = strings.NewReplacer("*", "?", "[", "?", `\`, "?").Replace(filepath.ToSlash(dir))
	for _, p := range patterns {
		if !path.IsAbs(p) {
			p = "/**/" + p
		}
		flags = append(flags, "--exclude="+dir+p)
	}
	return flags
}

// PatternsText returns patterns as they are typed in a shell.
func PatternsText(patterns []string) string {
	words := make([]string, len(patterns))
	for i, p := range patterns {
		words[i] = cli.ShellQuote(p)
	}
	return strings.Join(words, " ")
}
