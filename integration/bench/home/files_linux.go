package main

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
)

const (
	photoSize = 3_000_000
	callSize  = 1 << 20 // of each read and write
)

// fileSet is a directory with files of one size. Their contents follow from their names.
type fileSet struct {
	dir         string
	count, size int
}

func scaled(n int) int                      { return max(1, int(float64(n)**scale)) }
func photos(dir string, count int) fileSet  { return fileSet{dir, scaled(count), photoSize} }
func largeFile(dir string, mib int) fileSet { return fileSet{dir, 1, scaled(mib) << 20} }

func (s fileSet) bytes() float64 { return float64(s.count) * float64(s.size) }

func (s fileSet) names() (names []string) {
	for i := range s.count {
		names = append(names, fmt.Sprintf("%s/%04d", s.dir, i))
	}
	return names
}

var noise = func() []byte {
	b := make([]byte, callSize)
	rand.Read(b)
	return b
}()

// content turns buf, a copy of noise, into the bytes of a file from off on. Each block of 512 bytes names its place.
func (s fileSet) content(buf []byte, name string, off int) []byte {
	id := uint64(crc32.ChecksumIEEE([]byte(name))) << 32
	for i := 0; i < min(len(buf), s.size-off); i += 512 {
		binary.LittleEndian.PutUint64(buf[i:], id+uint64(off+i))
	}
	return buf[:min(len(buf), s.size-off)]
}

// forEach opens the files in turn, and closes each after use.
func (s fileSet) forEach(root string, flags int, use func(f *os.File, name string) error) error {
	return forEachName(root, s.names(), flags, use)
}

func forEachName(root string, names []string, flags int, use func(f *os.File, name string) error) error {
	for _, name := range names {
		f, err := os.OpenFile(filepath.Join(root, name), flags, 0o644)
		if err != nil {
			return err
		}
		if err := errors.Join(use(f, name), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// writeZeros creates the files, and fills them with zeros.
func (s fileSet) writeZeros(root string) error {
	if err := os.MkdirAll(filepath.Join(root, s.dir), 0o755); err != nil {
		return err
	}
	return s.forEach(root, os.O_WRONLY|os.O_CREATE, func(f *os.File, _ string) error {
		_, err := f.Write(make([]byte, s.size))
		return err
	})
}

// write creates the files like cp, or overwrites them in place. It does not sync.
func (s fileSet) write(root string) error {
	if err := os.MkdirAll(filepath.Join(root, s.dir), 0o755); err != nil {
		return err
	}
	buf := bytes.Clone(noise)
	return s.forEach(root, os.O_WRONLY|os.O_CREATE, func(f *os.File, name string) (err error) {
		for off := 0; off < s.size && err == nil; off += callSize {
			_, err = f.Write(s.content(buf, name, off))
		}
		return err
	})
}

// writeAndSync writes all files and then syncs them, because a close may return before the bytes have left the machine.
func (s fileSet) writeAndSync(root string) error {
	if err := s.write(root); err != nil {
		return err
	}
	return s.forEach(root, os.O_WRONLY, func(f *os.File, _ string) error { return f.Sync() })
}

// readOne is read for one of the files.
func (s fileSet) readOne(root, name string) error {
	f, err := os.Open(filepath.Join(root, name))
	if err != nil {
		return err
	}
	return errors.Join(s.comparer()(f, name), f.Close())
}

// read reads the files, and compares every byte.
func (s fileSet) read(root string) error { return s.forEach(root, os.O_RDONLY, s.comparer()) }

func (s fileSet) comparer() func(f *os.File, name string) error {
	got := make([]byte, callSize)
	want := bytes.Clone(noise)
	return func(f *os.File, name string) error {
		for off := 0; off <= s.size; off += callSize {
			n, err := f.ReadAt(got, int64(off))
			if err != nil && err != io.EOF {
				return err
			}
			if !bytes.Equal(got[:n], s.content(want, name, off)) {
				return fmt.Errorf("%s has wrong bytes in the MiB at %d", f.Name(), off)
			}
		}
		return nil
	}
}
