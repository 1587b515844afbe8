package thumbnail

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"
)

// mediaFormat is a kind of file that only an installed program can decode. For a video it is the name of ffmpeg's
// demuxer. None of these demuxers reads playlists.
type mediaFormat string

const (
	heif     mediaFormat = "heif" // HEIC and AVIF
	mov      mediaFormat = "mov"  // also MP4
	matroska mediaFormat = "matroska"
)

const (
	videoPrefixBytes = 8 << 20 // bytes of frames that a decoder gets; about a second of a phone's best video
	// heifEdge fits a photo of 12 megapixels, which the decoder then shrinks. heif-thumbnailer would drop pixels.
	heifEdge   = 4096
	boxesMax   = 16
	retryAfter = time.Minute // for a program that could not be started
)

// toneMapFilters are the filters that turn an HDR video into the colours of an ordinary screen. White has 203 cd/m².
const toneMapFilters = ",format=yuv444p10le,zscale=t=linear:npl=203,format=gbrpf32le,zscale=p=bt709," +
	"tonemap=mobius:desat=0:param=0.7,zscale=t=bt709"

// isHDR reports whether a PNG of ffmpeg names the red of BT.2020, whose x is 0.708.
func isHDR(png []byte) bool {
	_, chunk, _ := bytes.Cut(png[:min(len(png), 512)], []byte("cHRM"))
	return len(chunk) >= 12 && binary.BigEndian.Uint32(chunk[8:]) == 70_800
}

// errCannotRun says that this machine lacks a program, or a layer of the sandbox.
var errCannotRun = errors.New("cannot run a decoder")

// detectFormat judges by the first bytes, because apps often give photos the wrong extension. It returns "" for all
// others.
func detectFormat(file io.ReaderAt) (mediaFormat, error) {
	head := make([]byte, 64)
	if _, err := file.ReadAt(head, 0); err != nil && err != io.EOF {
		return "", err
	}
	switch string(head[4:8]) {
	case "ftyp":
		brands := head[:min(binary.BigEndian.Uint32(head), uint32(len(head)))]
		for _, brand := range []string{"mif1", "heic", "heix", "avif"} {
			if bytes.Contains(brands, []byte(brand)) {
				return heif, nil
			}
		}
		return mov, nil
	case "moov", "mdat", "wide", "free":
		return mov, nil
	}
	if string(head[:4]) == "\x1a\x45\xdf\xa3" {
		return matroska, nil
	}
	return "", nil
}

// command returns a command that turns its standard input into an upright PNG. A video passes the filters last.
func (f mediaFormat) command(size Size, filters string) []string {
	edge := size
	primary := "-p"
	if size == Tile {
		// takes the small picture within the file, if there is one
		edge = 3 * tileSide
		primary = ""
	}
	if f == heif {
		return strings.Fields(fmt.Sprintf("heif-thumbnailer -s %d %s /dev/stdin /dev/stdout", heifEdge, primary))
	}
	return strings.Fields(fmt.Sprintf("ffmpeg -nostdin -v quiet -filter_threads 1 -threads 1 "+
		"-protocol_whitelist file -f %s -i /dev/stdin -map 0:V:0 -frames:v 1 "+
		"-vf scale=w='min(iw*sar,%d*min(1,dar))':h=ow/dar%s "+
		"-threads 1 -c:v png -pix_fmt rgb24 -compression_level 0 -f image2pipe pipe:1", f, edge, filters))
}

// byteRange is a range of a file.
type byteRange struct{ offset, length int64 }

// neededRanges returns the ranges that the first picture needs. Together they have at most readMax bytes.
func (f mediaFormat) neededRanges(file *io.SectionReader) (spans []byteRange, err error) {
	switch f {
	case heif:
		return []byteRange{{0, min(file.Size(), readMax)}}, nil
	case matroska:
		return []byteRange{{0, min(file.Size(), videoPrefixBytes)}}, nil
	}

	// The file is a row of boxes. Its index, "moov", may lie before or after its frames, "mdat".
	seen := map[string]bool{}
	bytesLeft := int64(readMax)
	for offset := int64(0); offset < file.Size() && len(spans) < boxesMax && !(seen["moov"] && seen["mdat"]); {
		var head [16]byte
		if _, err := file.ReadAt(head[:], offset); err != nil && err != io.EOF {
			return nil, err
		}

		length := int64(binary.BigEndian.Uint32(head[:]))
		kind := string(head[4:8])
		if length == 1 {
			length = int64(binary.BigEndian.Uint64(head[8:]))
		}
		if length < 8 || length > file.Size()-offset {
			length = file.Size() - offset
		}

		spanLength := min(length, bytesLeft)
		if kind != "moov" {
			spanLength = min(spanLength, videoPrefixBytes)
		}
		spans = append(spans, byteRange{offset, spanLength})
		seen[kind] = true
		offset += length
		bytesLeft -= spanLength
	}
	return spans, nil
}

// decodeExternally returns the output of the format's program, which is untrusted. It is empty if the program has
// failed. If the program cannot be started, the error is ErrNone, and the log says why once.
func (g *Generator) decodeExternally(
	ctx context.Context, format mediaFormat, file *io.SectionReader, size Size,
) ([]byte, error) {
	argv := format.command(size, "")
	if last, failed := g.startFailures.Load(argv[0]); failed && time.Since(last.(time.Time)) < retryAfter {
		return nil, ErrNone
	}

	spans, err := format.neededRanges(file)
	if err != nil {
		return nil, err
	}

	picture, err := runSandboxed(ctx, argv, file, spans)
	if format != heif && isHDR(picture) {
		var mapped []byte
		if mapped, err = runSandboxed(ctx, format.command(size, toneMapFilters), file, spans); len(mapped) > 0 {
			picture = mapped // some builds of ffmpeg lack these filters
		}
	}
	if format == heif && err == nil && len(picture) == 0 {
		g.heifWarningOnce.Do(func() {
			slog.Warn("heif-thumbnailer cannot read a photo; those of iOS 18 and later may need libheif 1.18 or newer")
		})
	}

	if !errors.Is(err, errCannotRun) {
		return picture, err
	}
	if _, reported := g.startFailures.Swap(argv[0], time.Now()); !reported {
		slog.Warn("some photos or videos get only an icon", "error", err)
	}
	return nil, ErrNone
}
