package filepage

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestErrorTextExplainsSystemErrors(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want string
	}{
		{&fs.PathError{Op: "open", Path: "/dfs/a", Err: syscall.ENOTCONN}, driveDisconnected},
		{&net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ENOENT)}, driveDisconnected},
		{&os.LinkError{Op: "rename", Old: "/a", New: "/b", Err: syscall.EDQUOT}, "the storage quota is used up"},
		{fmt.Errorf("%w; the folder stays", syscall.EROFS), "this folder is read-only; the folder stays"},
		{syscall.Errno(9999), "the server had an unexpected error (code 9999)"},
		{errors.New(`"file exists" is open`), `"file exists" is open`},
	} {
		if got := ErrorText(tc.err); got != tc.want {
			t.Errorf("%v: got %q, want %q", tc.err, got, tc.want)
		}
	}
}
