package servecmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// networkSharedDir is a directory of the drive that other devices get.
type networkSharedDir struct {
	path                    string // without symbolic links
	mountPoint, pathInMount string // the mount point, and the path below it
	mounts                  func() ([]mounttab.Mount, error)
	verifiedInfo            atomic.Pointer[os.FileInfo] // the directory, when it was last found in the drive
}

// locateSharedDir returns the place in the drive that a user means. Links that lead into the drive are followed. Links
// within it are not, because other users could point them anywhere.
func (x *commands) locateSharedDir(arg string) (*networkSharedDir, error) {
	abs, err := filepath.Abs(arg)
	if err != nil {
		return nil, fault.WrapKind("serve", fault.Invalid, err)
	}
	mounts, err := x.listMounts()
	if err != nil {
		return nil, err
	}

	d := &networkSharedDir{path: abs, mounts: x.listMounts}
	for prefix := abs; ; prefix = filepath.Dir(prefix) { // the shortest beginning that lies in a drive counts
		if real, err := filepath.EvalSymlinks(prefix); err == nil {
			if _, _, ok := mounttab.Containing(mounts, real); ok {
				d.path = filepath.Join(real, abs[len(prefix):])
			}
		}
		if prefix == filepath.Dir(prefix) {
			break
		}
	}

	m, inside, ok := mounttab.Containing(mounts, d.path)
	if !ok {
		err := fault.New("serve", fault.NotExist, "%s lies in no drive that is mounted here", cli.Printable(arg))
		if len(mounts) == 0 {
			return d, cli.Hint(err, "dfsd up mounts one")
		}
		return d, cli.Hint(err, "give a path below %s", mounts[0].Point)
	}

	d.mountPoint = m.Point
	d.pathInMount = inside
	return d, nil
}

// findUsableSharedDir is locateSharedDir for a directory that must be usable.
func (x *commands) findUsableSharedDir(arg string) (*networkSharedDir, error) {
	d, err := x.locateSharedDir(arg)
	if err != nil {
		return d, err
	}

	root, err := d.open()
	switch {
	case err == nil:
		return d, root.Close()
	case os.IsPermission(err):
		return d, cli.Hint(fault.New("serve", fault.Permission, "%s", cli.Printable(d.path)),
			"run it as a user who may read the directory")
	case os.IsNotExist(err):
		return d, fault.New("serve", fault.NotExist, "%s", cli.Printable(d.path))
	}

	if info, statErr := os.Stat(d.path); statErr == nil {
		if real, _ := filepath.EvalSymlinks(d.path); info.IsDir() && real != d.path {
			return d, cli.Hint(fault.New("serve", fault.Invalid, "the way to %s has a symbolic link in the drive",
				cli.Printable(arg)), "give the path that it leads to: %s", cli.Printable(real))
		} else if !info.IsDir() {
			return d, fault.New("serve", fault.NotDir, "%s", cli.Printable(arg))
		}
	}
	return d, cli.Hint(fault.WrapKind("serve", fault.Other, err), "dfsctl status")
}

// title returns the directory's own name.
func (d *networkSharedDir) title() string {
	if base := strings.Trim(filepath.Base(d.path), `/\`); base != "" {
		return base
	}
	return "dfs"
}

// open opens the directory. It fails while the drive is not mounted, and never returns the local directory beneath.
func (d *networkSharedDir) open() (*os.Root, error) {
	if last := d.verifiedInfo.Load(); last != nil { // reading the table of mounts would take longer than most requests
		root, info, err := d.openUnchecked()
		if err == nil && os.SameFile(*last, info) {
			return root, nil
		}
		if err == nil {
			root.Close()
		}
	}

	before := d.currentMount()
	if before == nil {
		return nil, errNotMounted
	}
	root, info, err := d.openUnchecked()
	if err != nil {
		return nil, err
	}

	// If the mount has changed meanwhile, the open may have reached the local directory beneath it.
	if after := d.currentMount(); after == nil || *after != *before {
		root.Close()
		return nil, errNotMounted
	}
	d.verifiedInfo.Store(&info)
	return root, nil
}

var errNotMounted = fault.New("serve", fault.Other, "the drive is not mounted")

// currentMount returns the drive's present mount, or nil.
func (d *networkSharedDir) currentMount() *mounttab.Mount {
	mounts, _ := d.mounts() // without the table, no mount is known
	for _, m := range slices.Backward(mounts) {
		if m.Point == d.mountPoint {
			return &m
		}
	}
	return nil
}

// allMounts returns all mounts through which the files of the drive can be reached.
func (d *networkSharedDir) allMounts() []mounttab.Mount {
	driveMounts := []mounttab.Mount{{Point: d.mountPoint}}
	mounts, _ := d.mounts()
	current := d.currentMount()
	for _, m := range mounts {
		if current != nil && m.Data == current.Data {
			driveMounts = append(driveMounts, m)
		}
	}
	return driveMounts
}

func (d *networkSharedDir) openUnchecked() (*os.Root, os.FileInfo, error) {
	dir, _, err := mounttab.OpenInDrive(d.mountPoint, d.pathInMount, false)
	if err != nil {
		return nil, nil, err
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return nil, nil, err
	}

	root, err := os.OpenRoot(mounttab.PathOfOpen(dir))
	if e, ok := err.(*os.PathError); ok {
		e.Path = cli.Printable(d.path)
	}
	return root, info, err
}
