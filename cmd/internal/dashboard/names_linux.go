package dashboard

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"syscall"
)

// canGoOn tells that readNames can begin where an earlier call has ended.
const canGoOn = true

// readNames calls visit with the names in a directory, in the order in which it stores them, and with the place behind
// each. It begins at a place, 0 for the start, and ends when visit returns false.
func readNames(d *os.File, from int64, visit func(name string, next int64) bool) error {
	if _, err := d.Seek(from, io.SeekStart); err != nil {
		return err
	}
	buffer := make([]byte, 64<<10)
	for {
		n, err := syscall.ReadDirent(int(d.Fd()), buffer)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return os.NewSyscallError("getdents", err)
		}
		for rest := buffer[:n]; len(rest) > 19; { // struct linux_dirent64: inode, place, length, type, name
			next := int64(binary.NativeEndian.Uint64(rest[8:]))
			length := int(binary.NativeEndian.Uint16(rest[16:]))
			name, _, _ := bytes.Cut(rest[19:length], []byte{0})
			rest = rest[length:]
			if s := string(name); s != "." && s != ".." && !visit(s, next) {
				return nil
			}
		}
	}
}

// copyOwner gives f the group and the owner of another file, as far as this user may.
func copyOwner(f *os.File, of os.FileInfo) {
	if st, ok := of.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(-1, int(st.Gid))
		_ = f.Chown(int(st.Uid), -1)
	}
}
