package synced

import "strings"

// hintsMax is the number of hinted names in one directory from which on the whole directory is scanned.
const hintsMax = 4096

// hints is a set of subtrees. A nil value has everything.
type hints struct {
	all  bool
	kids map[string]*hints
}

func (h *hints) whole() bool { return h == nil || h.all }
func (h *hints) empty() bool { return !h.all && len(h.kids) == 0 }

func (h *hints) widen() {
	if h != nil {
		*h = hints{all: true}
	}
}

func (h *hints) add(path string) {
	for name := range strings.SplitSeq(path, "/") {
		if h.all || name == "." || len(h.kids) >= hintsMax {
			break
		}
		h = h.kid(name)
	}
	h.widen()
}

// kid returns the hints below a name, and adds the name if it is missing.
func (h *hints) kid(name string) *hints {
	if h.whole() {
		return nil
	}
	if h.kids == nil {
		h.kids = map[string]*hints{}
	}
	if h.kids[name] == nil {
		h.kids[name] = &hints{}
	}
	return h.kids[name]
}

func (h *hints) merge(o *hints) {
	if o.all {
		h.widen()
	}
	for name, kid := range o.kids {
		h.kid(name).merge(kid)
	}
}

func (h *hints) covers(path string) bool {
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
