package filepage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/meta"
)

// readNames calls visit with the names in a directory, in the order in which it stores them, until visit returns false.
// os.File.ReadDir would look each name up, because the directory is opened in a root.
func readNames(root *os.Root, visit func(name string, kind fs.FileMode) bool) error {
	d, err := root.Open(".")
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
			length := int(binary.NativeEndian.Uint16(rest[16:]))
			direntType := rest[18]
			text, _, _ := bytes.Cut(rest[19:length], []byte{0})
			name := string(text)
			rest = rest[length:]
			if name == "." || name == ".." {
				continue
			}
			if !visit(name, kindOf(root, name, direntType)) {
				return nil
			}
		}
	}
}

// kindOf returns the type bits of an entry. Only those of files and directories are exact.
func kindOf(root *os.Root, name string, direntType byte) fs.FileMode {
	switch direntType {
	case syscall.DT_REG:
		return 0
	case syscall.DT_DIR:
		return fs.ModeDir
	case syscall.DT_UNKNOWN:
		if info, err := root.Lstat(name); err == nil {
			return info.Mode().Type()
		}
	}
	return fs.ModeIrregular
}

// changeStamp returns a value that changes with a file or a directory, also if a program sets its times back.
func changeStamp(info os.FileInfo) [2]int64 {
	st := info.Sys().(*syscall.Stat_t)
	return [2]int64{st.Mtim.Nano(), st.Ctim.Nano()}
}

// changeTime returns a time that is not before the creation of a file.
func changeTime(info os.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

// pathOf returns the present path of an open directory, without symbolic links.
func pathOf(root *os.Root) (string, error) {
	d, err := root.Open(".")
	if err != nil {
		return "", err
	}
	defer d.Close()
	name, err := os.Readlink(mounttab.PathOfOpen(d))
	if err != nil {
		return "", err
	}
	opened, err := d.Stat()
	// If the account may not pass the directories above, the daemon refuses the path too.
	if named, statErr := os.Lstat(name); err == nil && (statErr != nil || !os.SameFile(opened, named)) {
		err = cmp.Or(statErr, os.ErrNotExist)
	}
	return name, err
}

func isInSnapshot(info os.FileInfo) bool {
	return meta.Ino(info.Sys().(*syscall.Stat_t).Ino).InSnapshot()
}

// adviseSequential doubles the kernel's read-ahead for an open file, and so halves the requests to the daemon.
func adviseSequential(f *os.File) {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_SEQUENTIAL) // a failure costs only speed
}
