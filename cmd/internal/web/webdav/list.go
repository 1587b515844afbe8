package webdav

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"dfs/cmd/internal/web/filepage"
	"dfs/net/cluster"
	"dfs/net/fault/oserr"
)

// open opens a file or a folder. O_NONBLOCK keeps a pipe from blocking the call.
func (q *request) open(name string, flag int) (*os.File, fs.FileInfo, error) {
	f, err := filepage.Open(q.root, name, flag|syscall.O_NONBLOCK)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil && !isServable(info) {
		err = errSpecialFile
	} else if err == nil && q.isHidden(info) {
		err = fs.ErrNotExist
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, info, nil
}

// openDir opens a folder, but not for listing it.
func (q *request) openDir(name string) (*os.File, error) {
	return filepage.Open(q.root, name+"/.", os.O_RDONLY)
}

// listEntry is a file or folder that a client asks about.
type listEntry struct {
	name string
	info fs.FileInfo
	dir  *os.File // its open folder, unless the name is a link or that of the request
}

// forEachEntry calls visit for the names in a folder, except unfinished files. It does not follow links.
func (q *request) forEachEntry(name string, visit func(listEntry) error) error {
	dir, err := q.root.Open(name + "/.")
	if err != nil {
		return err
	}
	defer dir.Close()

	for q.r.Context().Err() == nil {
		infos, err := dir.Readdir(256) // leaves out the names that are removed meanwhile
		if err == io.EOF {
			return nil
		}
		if err != nil && !oserr.IsEntryDenied(err) {
			return err
		}

		for _, info := range infos {
			if cluster.IsStaged(info.Name()) {
				continue
			}
			if err := visit(listEntry{path.Join(name, info.Name()), info, dir}); err != nil {
				return err
			}
		}
	}
	return q.r.Context().Err()
}

// forEachVisible is forEachEntry for the entries that clients see in the folder of the request. A link appears as its
// target.
func (q *request) forEachVisible(visit func(listEntry) error) error {
	return q.forEachEntry(q.name, func(e listEntry) (err error) {
		if e.info.Mode()&fs.ModeSymlink != 0 {
			e.dir = nil
			if err = q.checkReachable(e.name); err == nil {
				e.info, err = q.root.Stat(e.name)
			}
			if isMissing(err) || escapesRoot(err) || errors.Is(err, fs.ErrPermission) {
				return nil
			}
		}
		if err != nil || !isServable(e.info) || q.isHidden(e.info) ||
			(!q.seesHistory && filepage.InHistory(e.name)) {
			return err
		}
		return visit(e)
	})
}
