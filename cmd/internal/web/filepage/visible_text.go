package filepage

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// absolutePath finds a quoted path, or one that begins a word. The first group is the text before it.
var absolutePath = regexp.MustCompile(`(^|[\s(])("/(?:[^"\\]|\\.)*"|/\S*[^\s:;,.)])`)

// visibleText returns the text of err for the visitor. The daemon names files by their paths in the drive, but a login
// must learn nothing about the directories above its own.
func (pr *pageRequest) visibleText(err error) string {
	if pr.Dashboard || pr.location.scopeRoot == "" || pr.location.scopeRoot == "/" {
		return ErrorText(err)
	}
	return pr.location.relativeText(ErrorText(err))
}

// relativeText makes the paths in a text relative to the scope, and replaces all other paths by an ellipsis.
func (l driveLocation) relativeText(text string) string {
	for _, root := range []string{filepath.ToSlash(l.mountPoint) + l.scopeRoot, l.scopeRoot} {
		quoted := strconv.Quote(root)
		spellings := regexp.QuoteMeta(root) + "|" + regexp.QuoteMeta(quoted[1:len(quoted)-1])

		// A root that is not UTF-8 is no pattern, but errors have it in its quoted form.
		prefix := regexp.MustCompile(`(^|[\s("])(?:` + strings.ToValidUTF8(spellings, ".") + `)(?:/|("|: |$))`)
		text = prefix.ReplaceAllString(text, "${1}./${2}")
	}
	return absolutePath.ReplaceAllString(text, "${1}…")
}
