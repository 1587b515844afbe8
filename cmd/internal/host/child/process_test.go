package child

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// If a restart fails for a moment, it is repeated until it works.
func TestAStartThatFailsForAMoment(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	script := func(text string) {
		if err := os.WriteFile(program+".new", []byte("#!/bin/sh\n"+text), 0o700); err != nil {
			t.Error(err)
		}
		if err := os.Rename(program+".new", program); err != nil {
			t.Error(err)
		}
	}
	if runtime.GOOS == "windows" {
		t.Skip("there is no /bin/sh")
	}

	script("rm $0; exit 1\n")
	p := Process{Name: "test", Path: program, Out: io.Discard, Final: func(code int) bool { return code == 7 }}
	said := slog.New(slog.NewTextHandler(onWrite(func(line string) {
		if strings.Contains(line, "no such file") {
			script("exit 7\n")
		}
	}), nil))

	if code, err := p.Run(t.Context(), said); code != 7 || err != nil {
		t.Errorf("%d, %v", code, err)
	}
}

type onWrite func(string)

func (f onWrite) Write(p []byte) (int, error) { f(string(p)); return len(p), nil }
