package dashboard

import (
	"os"
	"path"
	"syscall"

	"golang.org/x/sys/unix"
)

// renameNoReplace renames a file, and returns fs.ErrExist if the new name is taken.
func renameNoReplace(root *os.Root, from, to string) error {
	var dirs [2]int
	for i, name := range []string{from, to} {
		d, err := root.OpenFile(path.Dir(name), unix.O_RDONLY|unix.O_DIRECTORY, 0)
		if err != nil {
			return err
		}
		defer d.Close()
		dirs[i] = int(d.Fd())
	}
	return unix.Renameat2(dirs[0], path.Base(from), dirs[1], path.Base(to), unix.RENAME_NOREPLACE)
}

// copyOwner gives f the group and the owner of another file, as far as this user may.
func copyOwner(f *os.File, source os.FileInfo) {
	if st, ok := source.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(-1, int(st.Gid))
		_ = f.Chown(int(st.Uid), -1)
	}
}
