// Package files gives a program in a worker access to its directories, at their own paths, and to nothing else.
//
// Every access goes through an os.Root, so neither "..", nor an absolute name, nor a symbolic link leads out of a bind.
package files

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"

	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// Bind shows the directory Host of this machine to a program as Inside.
type Bind struct {
	// absolute, without symbolic links: a person who can change a link could choose the directory
	Host     string `json:"host"`
	Inside   string `json:"inside"` // absolute, with slashes
	Writable bool   `json:"writable,omitempty"`
}

// bindJSON is a Bind in JSON: paths may have any bytes.
type bindJSON struct {
	Host     bytetext.Text `json:"host"`
	Inside   bytetext.Text `json:"inside"`
	Writable bool          `json:"writable,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (b Bind) MarshalJSON() ([]byte, error) {
	return json.Marshal(bindJSON{bytetext.Text(b.Host), bytetext.Text(b.Inside), b.Writable})
}

// UnmarshalJSON implements json.Unmarshaler.
func (b *Bind) UnmarshalJSON(text []byte) error {
	var j bindJSON
	err := json.Unmarshal(text, &j)
	*b = Bind{string(j.Host), string(j.Inside), j.Writable}
	return err
}

// BindTree has the directories of a program. Not safe for concurrent use with Close.
type BindTree struct {
	dir    string
	mounts []openedBindMount
}

type openedBindMount struct {
	Bind
	root *os.Root
}

// Open opens the binds. Relative names start at dir, a path as the program sees it.
func Open(dir string, binds []Bind) (*BindTree, error) {
	t := &BindTree{dir: path.Clean("/" + dir)}
	for _, b := range binds {
		root, err := openRoot(b.Host)
		if err != nil {
			t.Close()
			return nil, fault.WrapKind("files", fault.NotExist, err)
		}
		b.Inside = path.Clean("/" + b.Inside)
		t.mounts = append(t.mounts, openedBindMount{b, root})
	}
	return t, nil
}

// Close closes the directories.
func (t *BindTree) Close() error {
	var errs []error
	for _, m := range t.mounts {
		errs = append(errs, m.root.Close())
	}
	return errors.Join(errs...)
}

// RootedPath is a name below a root.
type RootedPath struct {
	Root     *os.Root
	Name     string // relative, "." for the root itself
	Writable bool
}

// Find returns the location of name, or fs.ErrNotExist if it is in no bind. The innermost bind counts.
func (t *BindTree) Find(name string) (RootedPath, error) {
	if !path.IsAbs(name) {
		name = path.Join(t.dir, name)
	}
	name = path.Clean(name)

	best := -1
	for i, m := range t.mounts {
		if fspath.IsWithin(name, m.Inside) && (best < 0 || len(m.Inside) > len(t.mounts[best].Inside)) {
			best = i
		}
	}
	if best < 0 {
		return RootedPath{}, &fs.PathError{Op: "find", Path: name, Err: fs.ErrNotExist}
	}

	m := t.mounts[best]
	rel := strings.TrimPrefix(strings.TrimPrefix(name, m.Inside), "/")
	rel = cmp.Or(rel, ".")
	return RootedPath{m.root, rel, m.Writable}, nil
}

// FindWritable is Find for a name that will be written. The error is fs.ErrPermission if the bind is read-only.
func (t *BindTree) FindWritable(name string) (RootedPath, error) {
	p, err := t.Find(name)
	if err == nil && !p.Writable {
		err = &fs.PathError{Op: "write", Path: name, Err: fs.ErrPermission}
	}
	return p, err
}
