package power

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

const (
	blockBytes     = 512
	workers        = 3
	filesPerWorker = 4
	blocksMax      = 600 // of a file
	writeBlocksMax = 48  // blocks in one write
)

// fillBlock fills p with the content of a block in a version. The content names its file and place, so that no block
// can pass for another.
func fillBlock(p []byte, file string, version, block uint64) {
	clear(p)
	copy(p, file)
	binary.LittleEndian.PutUint64(p[32:], version)
	binary.LittleEndian.PutUint64(p[40:], block)
	rng := rand.NewPCG(version, block)
	for i := 48; i < blockBytes; i += 8 {
		binary.LittleEndian.PutUint64(p[i:], rng.Uint64())
	}
}

// versionOf returns the version of a file's block with the content p, or 0 for zeros. If p is something else, the error
// describes it.
func versionOf(p []byte, file string, block uint64) (uint64, error) {
	if bytes.Equal(p, make([]byte, blockBytes)) {
		return 0, nil
	}
	version := binary.LittleEndian.Uint64(p[32:])
	want := make([]byte, blockBytes)
	fillBlock(want, file, version, block)
	if !bytes.Equal(p, want) {
		return 0, fmt.Errorf("bytes that say %q, version %d, block %d", strings.TrimRight(string(p[:32]), "\x00"),
			version, binary.LittleEndian.Uint64(p[40:]))
	}
	return version, nil
}

// runWorkload is the main function of the process: open the storage, report its content, and work until killed.
func runWorkload(dir string, round uint64, layout placement.Layout, readOnly bool) error {
	ctx := context.Background()
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	progress := &progressLog{writeLine: func(s string) { os.Stdout.WriteString(s + "\n") }}
	s, err := openStack(ctx, dir, layout, log)
	if err != nil {
		return err
	}

	if err := s.verify(ctx); err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	for id := range workers {
		for f := range filesPerWorker {
			if err := s.reportFile(ctx, progress, fileName(id, f)); err != nil {
				return err
			}
		}
	}

	progress.printf("ready")
	if readOnly {
		return nil
	}

	witness, err := os.Create(filepath.Join(dir, "witness"))
	if err == nil {
		_, err = witness.WriteString("power")
	}
	if err != nil {
		return err
	}

	go s.runMaintenance(ctx, progress)
	for id := range workers {
		go func() {
			fileWorker := worker{
				stack:    s,
				progress: progress,
				witness:  witness,
				id:       id,
				rng:      rand.New(rand.NewPCG(round, uint64(id))),
				version:  round << 32,
			}
			err := fileWorker.run(ctx)
			progress.printf("stopped %q", err.Error()) // the disk has stopped
		}()
	}
	select {}
}

func fileName(workerID, file int) string { return fmt.Sprintf("w%d-f%d", workerID, file) }

// reportFile reports the content of a file as runs of blocks.
func (s *storageStack) reportFile(ctx context.Context, progress *progressLog, name string) error {
	entry, err := s.fs.Lookup(ctx, meta.Root, name, nil)
	if err != nil {
		return fmt.Errorf("lookup %s: %w", name, err)
	}
	if entry.Inode.Ino == 0 {
		progress.printf("absent %s", name)
		return nil
	}

	opened, err := s.fs.Open(ctx, entry.Inode.Ino, vfs.OpenMode{Read: true})
	if err != nil {
		return fmt.Errorf("open %s: %w", name, err)
	}
	defer s.fs.Release(opened.Handle)
	blocks := uint64(entry.Inode.Size) / blockBytes
	progress.printf("present %s %d", name, blocks)

	p := make([]byte, blockBytes)
	last := ""
	first := uint64(0)
	for block := uint64(0); block <= blocks; block++ {
		content := "end"
		if block < blocks {
			n, err := s.fs.Read(ctx, opened.Handle, int64(block)*blockBytes, p)
			switch {
			case err != nil || n != blockBytes:
				return fmt.Errorf("read %s block %d: %d bytes, %w", name, block, n, err)
			default:
				version, err := versionOf(p, name, block)
				content = fmt.Sprint(version)
				if err != nil {
					content = "bad " + err.Error()
				}
			}
		}

		if content != last {
			if last != "" {
				progress.printf("holds %s %d %d %s", name, first, block-first, last)
			}
			last = content
			first = block
		}
	}
	return nil
}

// worker works on its own files. It reports each operation before it begins, and again after it succeeded.
type worker struct {
	stack    *storageStack
	progress *progressLog
	witness  *os.File // a file beside the storage that can be read until the cut
	id       int
	rng      *rand.Rand
	version  uint64
}

// reportSuccess reports a success, unless the power has failed. An fsync during the cut may return success, on ext4 and
// on XFS, although nothing has reached the disk. A program on a machine without power never learns that, but here the
// process is still alive. So it reads the witness, which fails after the cut. An fsync of the witness would show the
// cut too, but it would also write data that others forgot to sync.
func (w *worker) reportSuccess(event, name string) error {
	if _, err := w.witness.ReadAt(make([]byte, 1), 0); err != nil {
		return fmt.Errorf("%s, but the power had failed: %w", event, err)
	}
	w.progress.printf("%s %s", event, name)
	return nil
}

func (w *worker) run(ctx context.Context) error {
	for {
		name := fileName(w.id, w.rng.IntN(filesPerWorker))
		var err error
		switch roll := w.rng.IntN(12); {
		case roll < 9:
			err = w.change(ctx, name)
		case roll < 11:
			err = w.replace(ctx, name)
		default:
			err = w.remove(ctx, name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if w.rng.IntN(4) == 0 {
			sleepContext(ctx, time.Duration(w.rng.IntN(20))*time.Millisecond)
		}
	}
}

// open opens a file for writing, and creates it if necessary.
func (w *worker) open(ctx context.Context, name string) (vfs.Handle, error) {
	entry, err := w.stack.fs.Lookup(ctx, meta.Root, name, nil)
	if err != nil {
		return 0, err
	}
	if entry.Inode.Ino != 0 {
		opened, err := w.stack.fs.Open(ctx, entry.Inode.Ino, vfs.OpenMode{Read: true, Write: true})
		return opened.Handle, err
	}

	w.progress.printf("create? %s", name)
	_, opened, err := w.stack.fs.Create(ctx, vfs.Caller{}, meta.Root, name, 0o644,
		vfs.OpenMode{Read: true, Write: true}, nil)
	if err == nil {
		err = w.reportSuccess("created", name)
	}
	return opened.Handle, err
}

// change writes some runs of blocks, and syncs after some of them.
func (w *worker) change(ctx context.Context, name string) error {
	h, err := w.open(ctx, name)
	if err != nil {
		return err
	}
	defer w.stack.fs.Release(h)

	for range 1 + w.rng.IntN(4) {
		first, n := uint64(w.rng.IntN(blocksMax-writeBlocksMax)), uint64(1+w.rng.IntN(writeBlocksMax))
		if err := w.write(ctx, h, name, name, first, n); err != nil {
			return err
		}
		if w.rng.IntN(3) == 0 {
			if err := w.stack.fs.Fsync(ctx, h); err != nil {
				return err
			}
			if err := w.reportSuccess("synced", name); err != nil {
				return err
			}
		}
	}
	return w.stack.fs.Flush(ctx, h)
}

// write writes blocks to the file name. Their content has finalName, the name of the file that this one will replace.
func (w *worker) write(ctx context.Context, h vfs.Handle, name, finalName string, first, n uint64) error {
	w.version++
	p := make([]byte, n*blockBytes)
	for i := range n {
		fillBlock(p[i*blockBytes:(i+1)*blockBytes], finalName, w.version, first+i)
	}
	w.progress.printf("write? %s %d %d %d", name, first, n, w.version)
	_, err := w.stack.fs.Write(ctx, h, int64(first)*blockBytes, p, false)
	return err
}

// replace writes a new file and renames it over the old one, without an fsync.
func (w *worker) replace(ctx context.Context, name string) error {
	entry, err := w.stack.fs.Lookup(ctx, meta.Root, name, nil)
	if err != nil || entry.Inode.Ino == 0 {
		return err // only a rename over an existing file is a promise
	}

	tmp := name + ".new"
	if err := w.stack.fs.Unlink(ctx, meta.Root, tmp); err != nil && !errors.Is(err, fault.NotExist) {
		return err
	}

	_, opened, err := w.stack.fs.Create(ctx, vfs.Caller{}, meta.Root, tmp, 0o644,
		vfs.OpenMode{Read: true, Write: true}, nil)
	if err != nil {
		return err
	}
	n := uint64(1 + w.rng.IntN(100))
	err = w.write(ctx, opened.Handle, tmp, name, 0, n)
	if err == nil {
		err = w.stack.fs.Flush(ctx, opened.Handle)
	}
	w.stack.fs.Release(opened.Handle)
	if err != nil {
		return err
	}

	w.progress.printf("rename? %s %d %d", name, n, w.version)
	if err := w.stack.fs.Rename(ctx, meta.Root, tmp, meta.Root, name, 0); err != nil {
		return err
	}
	return w.reportSuccess("renamed", name)
}

func (w *worker) remove(ctx context.Context, name string) error {
	entry, err := w.stack.fs.Lookup(ctx, meta.Root, name, nil)
	if err != nil || entry.Inode.Ino == 0 {
		return err
	}
	w.progress.printf("remove? %s", name)
	if err := w.stack.fs.Unlink(ctx, meta.Root, name); err != nil {
		return err
	}
	return w.reportSuccess("removed", name)
}
