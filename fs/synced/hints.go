package synced

import "strings"

// hintsMax is the number of hinted names in one directory from which on the whole directory is scanned.
const hintsMax = 4096

// pathHints is a set of subtrees. A nil value has everything.
type pathHints struct {
	all      bool
	children map[string]*pathHints
}

func (h *pathHints) coversAll() bool { return h == nil || h.all }
func (h *pathHints) isEmpty() bool   { return !h.all && len(h.children) == 0 }

func (h *pathHints) widen() {
	if h != nil {
		*h = pathHints{all: true}
	}
}

func (h *pathHints) add(path string) {
	for name := range strings.SplitSeq(path, "/") {
		if h.all || name == "." || len(h.children) >= hintsMax {
			break
		}
		h = h.child(name)
	}
	h.widen()
}

// child returns the hints below a name, and adds the name if it is missing.
func (h *pathHints) child(name string) *pathHints {
	if h.coversAll() {
		return nil
	}
	if h.children == nil {
		h.children = map[string]*pathHints{}
	}
	if h.children[name] == nil {
		h.children[name] = &pathHints{}
	}
	return h.children[name]
}

func (h *pathHints) merge(o *pathHints) {
	if o.all {
		h.widen()
	}
	for name, child := range o.children {
		h.child(name).merge(child)
	}
}

func (h *pathHints) covers(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if h.all {
			break
		}
		if h = h.children[name]; h == nil {
			return false
		}
	}
	return h.all
}
