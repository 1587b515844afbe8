package oserr

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// checkErrno fails unless err, wrapped or as text, is the named error and not a full disk.
func checkErrno(t *testing.T, err error, want syscall.Errno) {
	t.Helper()
	if !Is(fmt.Errorf("wrapped: %w", err), syscall.ENOSPC, want) || !InText(fmt.Sprint(err), syscall.ENOSPC, want) {
		t.Errorf("%v is not recognized as %q", err, want)
	}
	if Is(err, syscall.ENOSPC) || InText(fmt.Sprint(err), syscall.ENOSPC) {
		t.Errorf("%v is taken for a full disk", err)
	}
}

func TestPortInUseIsEADDRINUSE(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = net.Listen("tcp", l.Addr().String())
	checkErrno(t, err, syscall.EADDRINUSE)
}

func TestRefusedConnectionIsECONNREFUSED(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String()) // its own port stays taken, and nobody listens there
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = net.Dial("tcp", c.LocalAddr().String())
	checkErrno(t, err, syscall.ECONNREFUSED)
}

func TestWriteToClosedPipeIsEPIPE(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	_, err = w.WriteString("x")
	checkErrno(t, err, syscall.EPIPE)
}

func TestPathBelowFileIsENOTDIR(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := os.Open(filepath.Join(file, "below"))
	checkErrno(t, err, syscall.ENOTDIR)
}

func TestNilMatchesNoErrno(t *testing.T) {
	if Is(nil, syscall.EIO) {
		t.Error("nil is an error")
	}
}
