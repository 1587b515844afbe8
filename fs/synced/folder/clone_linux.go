package folder

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
)

// fileDraft is a new file that replaces another.
type fileDraft struct {
	*os.File
	tree     *syscallDirTree
	replaces string
}

var _ synced.Draft = fileDraft{}

var errReplaced = errors.New("another file has its name by now")

func (t *syscallDirTree) CreateInParts(
	name string, source synced.FileInfo, replaces string, fill func(synced.Draft) error,
) error {
	return t.withParent("create", name, func(dir int, base string) error {
		rights, err := t.chooseRights(dir, source)
		if err != nil {
			return err
		}
		return t.createFile(dir, name, source, rights, replaces, func(f *os.File) error {
			return fill(fileDraft{f, t, replaces})
		})
	})
}

func (d fileDraft) Clone(ino uint64, off, bytes int64) error {
	return d.tree.withFD("clone", d.replaces, unix.O_RDONLY|unix.O_NONBLOCK, func(old int) error {
		var st unix.Stat_t
		if err := ignoringEINTR(func() error { return unix.Fstat(old, &st) }); err != nil {
			return err
		}
		if st.Ino != ino {
			return errReplaced
		}

		// EINTR is an error here, because the interrupted clone might take effect after later writes.
		from, to := off, off // the kernel advances both
		end := off + bytes
		for from < end {
			n, err := unix.CopyFileRange(old, &from, int(d.Fd()), &to, int(min(end-from, 1<<30)), 0)
			if err != nil {
				return err
			}
			if n == 0 {
				return io.ErrUnexpectedEOF
			}
		}
		return nil
	})
}
