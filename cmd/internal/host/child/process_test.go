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
func TestTransientStartFailureIsRetried(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	installScript := func(text string) {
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

	installScript("rm $0; exit 1\n")
	p := Process{Name: "test", Path: program, Out: io.Discard, Final: func(code int) bool { return code == 7 }}
	log := slog.New(slog.NewTextHandler(writerFunc(func(line string) {
		if strings.Contains(line, "no such file") {
			installScript("exit 7\n")
		}
	}), nil))

	if code, err := p.Run(t.Context(), log); code != 7 || err != nil {
		t.Errorf("%d, %v", code, err)
	}
}

type writerFunc func(string)

func (f writerFunc) Write(p []byte) (int, error) { f(string(p)); return len(p), nil }
