package synced

import "strings"

// hintsMax is the number of hinted names in one directory from which on the whole directory is scanned.
const hintsMax = 4096

// subtreesToRescan is a set of subtrees. A nil value has everything.
type subtreesToRescan struct {
	all      bool
	children map[string]*subtreesToRescan
}

func (r *subtreesToRescan) coversAll() bool { return r == nil || r.all }
func (r *subtreesToRescan) isEmpty() bool   { return !r.all && len(r.children) == 0 }

func (r *subtreesToRescan) markAll() {
	if r != nil {
		*r = subtreesToRescan{all: true}
	}
}

func (r *subtreesToRescan) add(path string) {
	for name := range strings.SplitSeq(path, "/") {
		if r.all || name == "." || len(r.children) >= hintsMax {
			break
		}
		r = r.child(name)
	}
	r.markAll()
}

// child returns the hints below a name, and adds the name if it is missing.
func (r *subtreesToRescan) child(name string) *subtreesToRescan {
	if r.coversAll() {
		return nil
	}
	if r.children == nil {
		r.children = map[string]*subtreesToRescan{}
	}
	if r.children[name] == nil {
		r.children[name] = &subtreesToRescan{}
	}
	return r.children[name]
}

func (r *subtreesToRescan) merge(o *subtreesToRescan) {
	if o.all {
		r.markAll()
	}
	for name, child := range o.children {
		r.child(name).merge(child)
	}
}

func (r *subtreesToRescan) covers(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if r.all {
			break
		}
		if r = r.children[name]; r == nil {
			return false
		}
	}
	return r.all
}
