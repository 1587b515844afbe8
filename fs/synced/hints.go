package synced

import "strings"

// hintsMax is the number of hinted names in one directory from which on the whole directory is scanned.
const hintsMax = 4096

// pathHints is a set of subtrees. A nil value has everything.
type pathHints struct {
	all  bool
	kids map[string]*pathHints
}

func (h *pathHints) coversAll() bool { return h == nil || h.all }
func (h *pathHints) isEmpty() bool   { return !h.all && len(h.kids) == 0 }

func (h *pathHints) widen() {
	if h != nil {
		*h = pathHints{all: true}
	}
}

func (h *pathHints) add(path string) {
	for name := range strings.SplitSeq(path, "/") {
		if h.all || name == "." || len(h.kids) >= hintsMax {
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
	if h.kids == nil {
		h.kids = map[string]*pathHints{}
	}
	if h.kids[name] == nil {
		h.kids[name] = &pathHints{}
	}
	return h.kids[name]
}

func (h *pathHints) merge(o *pathHints) {
	if o.all {
		h.widen()
	}
	for name, kid := range o.kids {
		h.child(name).merge(kid)
	}
}

func (h *pathHints) covers(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if h.all {
			break
		}
		if h = h.kids[name]; h == nil {
			return false
		}
	}
	return h.all
}
