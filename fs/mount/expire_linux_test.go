package mount

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestExpireNamesSendsFromALockedPage(t *testing.T) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil || limit.Cur < uint64(os.Getpagesize()) {
		t.Skip("this process may lock no memory: ", err)
	}
	address := uintptr(unsafe.Pointer(unsafe.SliceData(expireMessage)))
	if address%uintptr(os.Getpagesize()) != 0 {
		t.Errorf("the message begins inside a page: %#x", address)
	}

	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	area := regexp.MustCompile(fmt.Sprintf(`(?s)\n%08x-.*?\nLocked: +(\d+) kB`, address)).FindSubmatch(smaps)
	if area == nil || string(area[1]) != fmt.Sprint(os.Getpagesize()>>10) {
		t.Errorf("the page of the message is not locked: %s", area)
	}

	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if err := Device(w.Fd()).ExpireNames(); err != nil {
		t.Fatal(err)
	}

	got := make([]byte, 100)
	if n, err := r.Read(got); err != nil || !bytes.Equal(got[:n], expireHeader()) {
		t.Errorf("sent % x: %v", got[:n], err)
	}
}
