package harness

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"testing"
)

// CopyTree copies the tree at from to the new directory to, with its modes. After each file it calls afterFile with the
// number of files so far, unless afterFile is nil.
func CopyTree(t testing.TB, from, to string, afterFile func(files int)) {
	t.Helper()
	files := 0
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}

		dst := filepath.Join(to, rel)
		switch {
		case d.IsDir():
			return errors.Join(os.Mkdir(dst, 0o755), os.Chmod(dst, info.Mode()))
		case d.Type()&fs.ModeSymlink != 0:
			target, err := os.Readlink(path)
			if err != nil {
				return err
			}
			return os.Symlink(target, dst)
		case !d.Type().IsRegular():
			return nil
		}

		files++
		if err := copyFile(path, dst, info.Mode()); err != nil {
			return err
		}
		if afterFile != nil {
			afterFile(files)
		}
		return nil
	})

	if err != nil {
		t.Fatalf("copy of %s: %v", from, err)
	}
}

func copyFile(from, to string, mode fs.FileMode) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Chmod(mode), out.Close())
}

// TreeDigest is the content of a directory: mode, size and hash of every name below it.
type TreeDigest map[string]string

// ReadTree reads all files below dir.
func ReadTree(t testing.TB, dir string) TreeDigest {
	t.Helper()
	tree := TreeDigest{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		tree[rel], err = describeEntry(path, d)
		return err
	})
	if err != nil {
		t.Fatalf("reading %s: %v", dir, err)
	}
	return tree
}

func describeEntry(path string, d fs.DirEntry) (string, error) {
	info, err := d.Info()
	if err != nil {
		return "", err
	}
	switch {
	case d.Type()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		return "link to " + target, err
	case !d.Type().IsRegular():
		return info.Mode().String(), nil
	}

	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()

	h := sha256.New()
	n, err := io.Copy(h, f)
	if err == nil && n != info.Size() {
		err = fmt.Errorf("%s: %d bytes read, stat says %d", path, n, info.Size())
	}
	return fmt.Sprintf("%v %d bytes %s", info.Mode(), n, hex.EncodeToString(h.Sum(nil))), err
}

// WantSameTree fails the test if got differs from want. It names at most ten differences.
func WantSameTree(t testing.TB, what string, got, want TreeDigest) {
	t.Helper()
	var diffs []string
	for name, wantEntry := range want {
		if gotEntry, ok := got[name]; !ok {
			diffs = append(diffs, name+" is missing")
		} else if gotEntry != wantEntry {
			diffs = append(diffs, fmt.Sprintf("%s is %s, not %s", name, gotEntry, wantEntry))
		}
	}
	for name := range got {
		if _, ok := want[name]; !ok {
			diffs = append(diffs, name+" should not be there")
		}
	}

	sort.Strings(diffs)
	if len(diffs) > 0 {
		t.Errorf("%s: %d of %d names differ: %q", what, len(diffs), len(want), diffs[:min(len(diffs), 10)])
	}
}

// CheckCopies checks that each extent of each regular file below root, a path in p's mount, has enough good replicas.
// It asks the stores for their state, and returns the number of extents.
func CheckCopies(t testing.TB, p *Peer, root string, copies int) (extents int) {
	t.Helper()
	bad := 0
	err := filepath.WalkDir(p.Path(root), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		rel, err := filepath.Rel(p.Mount, path)
		if err != nil {
			return err
		}
		placement, err := p.Admin.Where(t.Context(), "/"+filepath.ToSlash(rel))
		if err != nil {
			return err
		}

		for _, e := range placement.Extents {
			extents++
			good := 0
			for _, r := range e.Replicas {
				if r.State == "ok" {
					good++
				}
			}
			if good < copies {
				bad++
				if bad <= 5 {
					t.Errorf("%s at %d has %d of %d copies: %+v", rel, e.Offset, good, copies, e.Replicas)
				}
			}
		}
		return nil
	})

	if err != nil {
		t.Fatalf("where: %v", err)
	}
	if bad > 0 {
		t.Errorf("%d of %d extents lack copies", bad, extents)
	}
	return extents
}
