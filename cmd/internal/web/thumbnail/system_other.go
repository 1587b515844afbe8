//go:build !linux

package thumbnail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"
)

func executablePath() (string, error) { return os.Executable() }

// versionOf returns a text that differs between files, and changes when they are written.
func versionOf(f *os.File, info fs.FileInfo) string {
	return fmt.Sprintln(f.Name(), info.Size(), info.ModTime().UnixNano())
}

// confineProcess refuses root. The limit of memory is only a goal here, so the limit of pixels has to do.
func confineProcess() error {
	debug.SetMemoryLimit(memoryMax)
	if os.Geteuid() == 0 {
		return errors.New("root decodes no pictures")
	}
	return nil
}

func runSandboxed(_ context.Context, argv []string, _ *io.SectionReader, _ []byteRange) ([]byte, error) {
	return nil, fmt.Errorf("%w: only Linux has the whole sandbox for %s", errCannotRun, argv[0])
}
