package dashboard

import (
	"bytes"
	"encoding/binary"
	"os"
	"path"
	"syscall"

	"golang.org/x/sys/unix"
)

// readNames calls visit with the names in a directory, in the order in which it stores them, until visit returns false.
// os.File.ReadDir would look each name up, because the directory is opened in a root.
func readNames(in *os.Root, visit func(name string, dir bool) bool) error {
	d, err := in.Open(".")
	if err != nil {
		return err
	}
	defer d.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, err := syscall.ReadDirent(int(d.Fd()), buffer)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return os.NewSyscallError("getdents", err)
		}
		for rest := buffer[:n]; len(rest) > 19; { // struct linux_dirent64: inode, place, length, type, name
			length, kind := int(binary.NativeEndian.Uint16(rest[16:])), rest[18]
			text, _, _ := bytes.Cut(rest[19:length], []byte{0})
			name, dir := string(text), kind == syscall.DT_DIR
			if rest = rest[length:]; name == "." || name == ".." {
				continue
			}
			if kind == syscall.DT_UNKNOWN {
				info, err := in.Lstat(name)
				dir = err == nil && info.IsDir()
			}
			if !visit(name, dir) {
				return nil
			}
		}
	}
}

// changeOf returns a value that changes with the names in a directory, also if a program sets its times back.
func changeOf(dir os.FileInfo) [2]int64 {
	st := dir.Sys().(*syscall.Stat_t)
	return [2]int64{st.Mtim.Nano(), st.Ctim.Nano()}
}

// renameAnew renames a file, and returns fs.ErrExist if the new name is taken.
func renameAnew(root *os.Root, from, to string) error {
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
func copyOwner(f *os.File, of os.FileInfo) {
	if st, ok := of.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(-1, int(st.Gid))
		_ = f.Chown(int(st.Uid), -1)
	}
}
