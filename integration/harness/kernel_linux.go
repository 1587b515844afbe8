package harness

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// UnlockFlushesMappedPages reports whether the manual promises that on this kernel. Before Linux 6.16, a notify does
// not wait for pages that are being written.
func UnlockFlushesMappedPages(t testing.TB) bool {
	t.Helper()
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		t.Fatal(err)
	}

	var major, minor int
	if _, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor); err != nil {
		t.Fatal(err)
	}
	return major > 6 || (major == 6 && minor >= 16)
}
