package main

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"

	"golang.org/x/sys/unix"
)

// scatteredReads counts the bytes that the laptop receives for programs that do not read forwards.
func scatteredReads(t *trial) {
	laptop := &machine{mbit: *mbit}
	d := t.startHome(&machine{}, &machine{}, laptop)
	t.headline("MiB received for 100 samples", t.sampleThroughMap(d, laptop))
	t.report("bytes received for each byte that a tag editor moves", t.insertTag(d, laptop))
}

// sampleThroughMap reads 2 KiB at random places of a large file, and returns the received MiB.
func (t *trial) sampleThroughMap(d mountedDrive, laptop *machine) float64 {
	const samples, sample, size = 100, 2 << 10, 200 << 20
	s := fileSet{"samples", 1, size}
	d.storeOld(s)
	random := rand.New(rand.NewPCG(1, 1))
	want := bytes.Clone(noise)
	read := func(f *os.File, name string) error {
		mapped, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
		t.check(err)
		for range samples {
			off := random.IntN(size/sample) * sample
			inCall := off % callSize
			if !bytes.Equal(mapped[off:][:sample], s.content(want, name, off-inCall)[inCall:][:sample]) {
				t.Fatalf("wrong bytes at %d", off)
			}
		}
		return unix.Munmap(mapped)
	}
	return measureTransfer(laptop.host, 1<<20, func() { t.check(s.forEach(laptop.mount, os.O_RDONLY, read)) }).received
}

// insertTag makes room at the start of a song, as tag editors in Python do: they move its parts, the last one first,
// and read each through a buffer of st_blksize. It returns the received bytes for each byte of the song.
func (t *trial) insertTag(d mountedDrive, laptop *machine) float64 {
	const tag, part, size = 5000, 256 << 10, 30 << 20
	s := fileSet{"song", 1, size}
	d.storeOld(s)
	buffer := make([]byte, 1<<20)
	move := func(f *os.File, _ string) error {
		for off := int64(size - part); off >= 0; off -= part {
			if _, err := f.ReadAt(buffer, off); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			if _, err := f.WriteAt(buffer[:part], off+tag); err != nil {
				return err
			}
		}
		return nil
	}
	return measureTransfer(laptop.host, size, func() { t.check(s.forEach(laptop.mount, os.O_RDWR, move)) }).received
}
