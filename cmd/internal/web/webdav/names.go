package webdav

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fspath"
)

const pathMax = 4095

// nameOfPath returns the name within the root for the decoded path of a URL.
func nameOfPath(urlPath string) (string, error) {
	if len(urlPath) > pathMax {
		return "", statusError{http.StatusRequestURITooLong, "the path is too long"}
	}
	for part := range strings.SplitSeq(urlPath, "/") {
		switch {
		case part == ".." || strings.ContainsAny(part, "\x00"+string(os.PathSeparator)):
			return "", badRequest("no file can have this name")
		case cluster.IsStaged(part):
			return "", statusError{http.StatusForbidden, "dfs uses this name for unfinished files"}
		}
	}
	return path.Clean("./" + urlPath), nil
}

// nameOfURL is nameOfPath for a URL in a header, which must be on this server.
func (q *request) nameOfURL(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || (u.Host == "" && !strings.HasPrefix(u.Path, "/")) || strings.ContainsAny(text, "?#") {
		return "", badRequest("a header lacks a valid URL") // an unescaped ? or # would cut the name short
	}
	if u.Host != "" && !strings.EqualFold(u.Hostname(), (&url.URL{Host: q.r.Host}).Hostname()) {
		return "", statusError{http.StatusBadGateway, "the destination is on another server"}
	}
	return nameOfPath(u.Path)
}

// hrefEscaper escapes the characters that are legal in a path, but that XML or some clients take for syntax.
var hrefEscaper = strings.NewReplacer("&", "%26", ";", "%3B", "+", "%2B")

// href returns the path of a name in URLs. It has no character with a meaning in XML.
func href(name string, dir bool) string {
	if name == "." {
		return "/"
	}
	text := hrefEscaper.Replace((&url.URL{Path: "/" + name}).EscapedPath())
	if dir {
		text += "/"
	}
	return text
}

// pathSubtreeLocks makes changes wait for each other if their names are the same, or lie below each other.
type pathSubtreeLocks struct {
	mu        sync.Mutex
	heldNames []string // at most two for each connection
	released  clock.ChangeBroadcaster
}

// lockNames is pathSubtreeLocks.acquire for names in the visitor's root.
func (q *request) lockNames(names ...string) (release func(), err error) {
	var servedPaths []string
	for _, name := range names {
		servedPaths = append(servedPaths, q.servedPath(name))
	}
	return q.nameLocks.acquire(q.r.Context(), servedPaths...)
}

// acquire waits until the names are free, and holds them until release is called.
func (l *pathSubtreeLocks) acquire(ctx context.Context, names ...string) (release func(), err error) {
	overlaps := func(held string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return fspath.IsWithin(name, held) || fspath.IsWithin(held, name)
		})
	}

	for {
		l.mu.Lock()
		released := l.released.C()
		busy := slices.ContainsFunc(l.heldNames, overlaps)
		if !busy {
			l.heldNames = append(l.heldNames, names...)
		}
		l.mu.Unlock()

		if !busy {
			break
		}
		if !clock.Await(ctx, released) {
			return nil, ctx.Err()
		}
	}

	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.heldNames = slices.DeleteFunc(l.heldNames, func(held string) bool { return slices.Contains(names, held) })
		l.released.Send()
	}, nil
}
