//go:build !windows

package disk

import "os"

type file struct{ *os.File }

func newFile(f *os.File) (file, error) { return file{f}, nil }

func (f file) readAt(p []byte, off int64) (int, error) { return f.File.ReadAt(p, off) }
