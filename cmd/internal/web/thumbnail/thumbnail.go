// Package thumbnail makes small, upright pictures of photos and videos.
//
// A photo is untrusted input. So each one is decoded by a new process of this program, which gives up root's rights and
// limits its memory before it reads the first byte. HEIC, AVIF and videos first pass through an installed program in
// the sandbox of tasks. Thumbnails are kept only in memory.
package thumbnail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"sync"
	"time"
)

const (
	decodersMax       = 2
	tileCacheBytes    = 64 << 20 // bytes
	previewCacheBytes = 32 << 20
	decodeTimeout     = 2 * time.Minute
)

// Size is Tile, or the most pixels on the longer edge of a preview, which shows the whole picture.
type Size int

// Tile is the small square for a grid.
const Tile Size = 0

// Preview returns the size for a screen. There are only a few, so that similar screens share their previews.
func Preview(pixels int) Size {
	const step, pixelsLimit = 640, 3840
	return Size((min(max(pixels, 1), pixelsLimit) + step - 1) / step * step)
}

// ErrNone says that this machine has no decoder for a file, or that the file is damaged or exceeds a limit.
var ErrNone = errors.New("the file has no thumbnail")

// Generator makes thumbnails and keeps the newest ones. Its methods may be called concurrently.
type Generator struct {
	decoderSlots    chan struct{} // one token for each process
	tiles, previews *pictureCache // apart, because one preview would displace dozens of tiles
	startFailures   sync.Map      // by program: the last time at which it could not be started
	heifWarningOnce sync.Once
}

// NewGenerator returns a Generator.
func NewGenerator() *Generator {
	return &Generator{
		decoderSlots: make(chan struct{}, decodersMax),
		tiles:        newPictureCache(tileCacheBytes),
		previews:     newPictureCache(previewCacheBytes),
	}
}

// Thumbnail returns the thumbnail of a file as JPEG. The file is open for reading, and info describes it.
func (g *Generator) Thumbnail(ctx context.Context, f *os.File, info fs.FileInfo, size Size) (thumb []byte, err error) {
	key := fmt.Sprintln(size, versionOf(f, info))
	cache := g.previews
	if size == Tile {
		cache = g.tiles
	}

	thumb, known := cache.get(key)
	if !known {
		select {
		case g.decoderSlots <- struct{}{}:
			defer func() { <-g.decoderSlots }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		thumb, known = cache.get(key) // another request may have made it meanwhile
	}

	if !known {
		// The caller's thread may act for an account, and a child of it could not give up root.
		var renderer sync.WaitGroup
		renderer.Go(func() { thumb, err = g.render(ctx, io.NewSectionReader(f, 0, info.Size()), size) })
		renderer.Wait()
		if err != nil {
			return nil, err
		}
		cache.add(key, thumb)
	}

	if len(thumb) == 0 {
		return nil, ErrNone
	}
	return thumb, nil
}

// render returns neither bytes nor an error for a file that can never have a thumbnail. It goes on without its
// client: the page repeats a slow request, which would otherwise start again and never finish.
func (g *Generator) render(ctx context.Context, file *io.SectionReader, size Size) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), decodeTimeout)
	defer cancel()
	format, err := detectFormat(file)
	switch {
	case err != nil, file.Size() > readMax && (format == "" || format == heif):
		return nil, err
	case format == "":
		return decode(ctx, file, decodeOptions{size: size})
	}
	picture, err := g.decodeExternally(ctx, format, file, size)
	if err != nil || len(picture) == 0 {
		return nil, err
	}
	return decode(ctx, bytes.NewReader(picture), decodeOptions{size: size, isUpright: true})
}

// decode runs this program as a decoder.
func decode(ctx context.Context, photo io.Reader, opts decodeOptions) ([]byte, error) {
	cmd, err := decoderCommand(ctx, opts)
	if err != nil {
		return nil, err
	}
	cmd.Stdin = photo
	thumb, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if exit.ExitCode() == exitCrashed {
			return nil, nil
		}
		err = fmt.Errorf("the decoder of pictures has failed: %w %s", err, exit.Stderr)
	}
	return thumb, err
}

func decoderCommand(ctx context.Context, opts decodeOptions) (*exec.Cmd, error) {
	program, err := executablePath()
	cmd := exec.CommandContext(ctx, program)
	cmd.Args = []string{decoderName, fmt.Sprint(opts.size, opts.isUpright)}
	// With cgo, glibc would reserve addresses for each thread. The race detector has its own exit code for no memory.
	cmd.Env = []string{"GOMAXPROCS=1", "MALLOC_ARENA_MAX=1",
		fmt.Sprint("GORACE=atexit_sleep_ms=0 exitcode=", exitCrashed)}
	return cmd, err
}
