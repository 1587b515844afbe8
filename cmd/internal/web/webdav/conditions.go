package webdav

import (
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/web/filepage"
)

// etag changes with the bytes of a file. The inode number tells uploads with the same size and time apart, and
// the ctime reveals a program that writes in place and then sets the old mtime.
func etag(info fs.FileInfo) string {
	v := versionOf(info)
	return fmt.Sprintf(`"%x-%x-%x-%x"`, v.inode, info.Size(), uint64(info.ModTime().UnixNano()), uint64(v.ctime))
}

// ifHeaderConditionList is one list of the header If. It holds if all its conditions hold.
type ifHeaderConditionList struct {
	resource   string // a URL; "": that of the request
	conditions []ifHeaderCondition
}

// ifHeaderCondition has either a lock token or an entity tag.
type ifHeaderCondition struct {
	negated     bool
	token, etag string
}

// parseIf parses the header If (RFC 4918, 10.4).
func parseIf(text string) (lists []ifHeaderConditionList, err error) {
	errMalformed := badRequest("the header If is malformed")
	var list ifHeaderConditionList
	inList := false
	negated := false
	cutEnclosed := func(end string) (inner string, ok bool) {
		inner, text, ok = strings.Cut(text[1:], end)
		return inner, ok && inner != ""
	}

	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		ok := true
		switch c := (ifHeaderCondition{negated: negated}); {
		case !inList && text[0] == '<':
			list.resource, ok = cutEnclosed(">")
			ok = ok && strings.HasPrefix(strings.TrimSpace(text), "(")
		case !inList && text[0] == '(':
			inList = true
			text = text[1:]
			list.conditions = nil
		case inList && text[0] == ')' && !negated && len(list.conditions) > 0:
			inList = false
			text = text[1:]
			lists = append(lists, list)
		case inList && !negated && len(text) >= 3 && strings.EqualFold(text[:3], "not"):
			negated = true
			text = text[3:]
		case inList && text[0] == '<':
			c.token, ok = cutEnclosed(">")
			negated = false
			list.conditions = append(list.conditions, c)
		case inList && text[0] == '[':
			c.etag, ok = cutEnclosed("]")
			negated = false
			list.conditions = append(list.conditions, c)
		default:
			ok = false
		}
		if !ok {
			return nil, errMalformed
		}
	}

	if inList {
		return nil, errMalformed
	}
	return lists, nil
}

// lockTokens returns the lock tokens that the client has shown.
func (q *request) lockTokens() (tokens []string) {
	for _, list := range q.ifLists {
		for _, c := range list.conditions {
			if c.token != "" && !c.negated {
				tokens = append(tokens, c.token)
			}
		}
	}
	return tokens
}

// statVisible returns the file or folder with this name, or nil if there is none.
func (q *request) statVisible(name string) (fs.FileInfo, error) {
	info, err := filepage.Stat(q.root, name)
	switch {
	case isMissing(err), err == nil && q.isHidden(info):
		return nil, nil
	case err == nil && !isServable(info):
		return nil, errSpecialFile
	}
	return info, err
}

// isServable reports whether clients get to see such a file. Opening a pipe or a device could wait for ever.
func isServable(info fs.FileInfo) bool { return info.IsDir() || info.Mode().IsRegular() }

// checkConditions checks the conditional headers of a change against info, the file of the request or nil.
func (q *request) checkConditions(info fs.FileInfo) error {
	h := q.r.Header
	if tags := h.Values("If-Match"); tags != nil {
		if !matchesETag(tags, info, false) {
			return errCondition
		}
	} else if t, err := http.ParseTime(h.Get("If-Unmodified-Since")); err == nil && info != nil &&
		info.ModTime().Truncate(time.Second).After(t) {
		return errCondition
	}

	if matchesETag(h.Values("If-None-Match"), info, true) {
		return errCondition
	}

	// The header If is met as soon as one of its lists holds.
	for _, list := range q.ifLists {
		if q.pinsVersion(info) {
			list.conditions = slices.DeleteFunc(slices.Clone(list.conditions), q.namesEndedLock)
		}
		if holds, err := q.evalIfList(list, info); holds || err != nil {
			return err
		}
	}
	if len(q.ifLists) > 0 {
		return errCondition
	}
	return nil
}

// pinsVersion reports whether If-Match proves that the client knows the file that the request replaces. The client has
// then lost nothing with a lock that has ended, as all locks do when the server restarts.
func (q *request) pinsVersion(info fs.FileInfo) bool {
	if info == nil || info.IsDir() || !slices.Contains(splitTags(q.r.Header.Values("If-Match")), etag(info)) {
		return false
	}
	to, err := q.destination()
	if err != nil {
		return true
	}
	_, err = q.root.Lstat(to) // the tag says nothing about the target of a COPY or MOVE
	return isMissing(err)
}

// namesEndedLock reports whether a condition asks for a lock that no client has any more.
func (q *request) namesEndedLock(c ifHeaderCondition) bool {
	return !c.negated && strings.HasPrefix(c.token, lockTokenScheme) && !q.locks.has(c.token, q.opts.Now())
}

// splitTags returns the entity tags in the values of a header.
func splitTags(values []string) []string {
	tags := strings.Split(strings.Join(values, ","), ",")
	for i, tag := range tags {
		tags[i] = strings.TrimSpace(tag)
	}
	return tags
}

// matchesETag reports whether one of the entity tags in the values of a header is that of info.
func matchesETag(values []string, info fs.FileInfo, weak bool) bool {
	for _, tag := range splitTags(values) {
		if weak {
			tag = strings.TrimPrefix(tag, "W/")
		}
		if info != nil && (tag == "*" || tag == etag(info)) {
			return true
		}
	}
	return false
}

// evalIfList evaluates one list. info is the file of the request, or nil.
func (q *request) evalIfList(list ifHeaderConditionList, info fs.FileInfo) (bool, error) {
	names := []string{q.name}
	if list.resource != "" {
		name, err := q.nameOfURL(list.resource)
		if err != nil {
			return false, nil
		}
		if q.equatesSpellings() {
			name = filepage.MatchSpelling(q.root, name)
		}
		if q.checkReachable(name) != nil {
			return false, nil
		}
		if info, err = q.statVisible(name); err != nil {
			return false, err
		}
		names[0] = name
	} else if to, err := q.destination(); err == nil {
		names = append(names, to) // clients also send the destination's token without its URL
	}

	var locks []davLock
	for _, name := range names {
		locks = slices.Concat(locks, q.locksOn(name, q.opts.Now()), q.locksOn(path.Dir(name), q.opts.Now()))
	}
	for _, c := range list.conditions {
		found := (c.token != "" && hasLockToken(locks, []string{c.token})) || (info != nil && c.etag == etag(info))
		if found == c.negated {
			return false, nil
		}
	}
	return true, nil
}

// checkUnlocked checks that the client has shown the tokens for a change of name. With changesEntry, the name itself
// appears or disappears, which also changes its folder and all below it.
func (q *request) checkUnlocked(name string, changesEntry bool) error {
	name = q.servedPath(name)
	names := []string{name}
	if changesEntry {
		names = append(q.locks.lockedNamesBelow(name), name, path.Dir(name))
	}
	for _, name := range names {
		if locks := q.maskForeignTokens(q.locks.covering(name, q.opts.Now())); len(locks) > 0 &&
			!hasLockToken(locks, q.lockTokens()) {
			return errLocked
		}
	}
	return nil
}

// statExisting returns the file of the request, if it exists and the request's conditions hold.
func (q *request) statExisting() (fs.FileInfo, error) {
	info, err := q.statVisible(q.name)
	if err == nil {
		err = q.checkConditions(info)
	}
	if err == nil && info == nil {
		err = fs.ErrNotExist
	}
	return info, err
}
