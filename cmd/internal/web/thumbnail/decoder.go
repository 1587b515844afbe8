package thumbnail

import (
	"bufio"
	"bytes"
	"fmt"
	"image"
	_ "image/gif" // these register their formats
	"image/jpeg"
	_ "image/png"
	"io"
	"os"

	"golang.org/x/image/draw"
	_ "golang.org/x/image/webp"
)

const (
	tileSide     = 288    // pixels of a tile
	tileBytesMax = 13_000 // of a tile, so that a screen of them stays below a megabyte
	readMax      = 64 << 20
	pixelsMax    = 120_000_000
	memoryMax    = 512 << 20

	decoderName = "dfs-thumbnail" // the decoder's os.Args[0]
	exitCrashed = 2               // the exit code of a Go program that panics, or gets no more memory
)

// decodeOptions is the argument of a decoder.
type decodeOptions struct {
	size      Size
	isUpright bool // the picture is upright, whatever its EXIF data says
}

// Every program that can start a decoder must also be able to be one, so this is not left to its main function.
func init() {
	if len(os.Args) == 0 || os.Args[0] != decoderName {
		return
	}
	var opts decodeOptions
	err := confineProcess()
	if err == nil && len(os.Args) > 1 { // a server from before an update gives none
		_, err = fmt.Sscan(os.Args[1], &opts.size, &opts.isUpright)
	}
	if err == nil {
		err = writeThumbnail(os.Stdout, bufio.NewReader(os.Stdin), opts)
	}
	if err != nil {
		fmt.Fprint(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// writeThumbnail writes the thumbnail of a photo, or nothing if it can have none.
func writeThumbnail(to io.Writer, from io.Reader, opts decodeOptions) error {
	var photo bytes.Buffer
	size, format, err := image.DecodeConfig(io.TeeReader(from, &photo))
	if pixels := int64(size.Width) * int64(size.Height); err != nil || pixels <= 0 || pixels > pixelsMax {
		return nil
	}

	if _, err := photo.ReadFrom(from); err != nil {
		return err
	}
	picture, _, err := image.Decode(bytes.NewReader(photo.Bytes()))
	if err != nil {
		return nil
	}

	orientation := 0
	if !opts.isUpright {
		orientation = exifOrientation(exifOf(format, photo.Bytes()))
	}

	var out []byte
	if opts.size == Tile {
		out, err = encodeJPEG(applyOrientation(scaleToTile(picture), orientation), 78, 62, 45, 30, 18, 8)
	} else if out, err = encodeJPEG(applyOrientation(scaleToFit(picture, int(opts.size)), orientation),
		82); err == nil {
		out = withProfile(out, profileOf(format, photo.Bytes()))
	}
	if err == nil {
		_, err = to.Write(out)
	}
	return err
}

// encodeJPEG returns a JPEG of the first quality that keeps to tileBytesMax, or else of the last one.
func encodeJPEG(picture image.Image, qualities ...int) ([]byte, error) {
	var out bytes.Buffer
	for _, quality := range qualities {
		out.Reset()
		if err := jpeg.Encode(&out, picture, &jpeg.Options{Quality: quality}); err != nil {
			return nil, err
		}
		if out.Len() <= tileBytesMax {
			break
		}
	}
	return out.Bytes(), nil
}

// scaleToFit scales a whole picture down to the length of its longer edge. A step mixes only four pixels, so a much
// larger picture takes several steps. A proper filter would need hundreds of megabytes.
func scaleToFit(picture image.Image, edge int) *image.RGBA {
	size := picture.Bounds().Size()
	longer := max(size.X, size.Y)
	if longer > 3*edge {
		picture = scaleToFit(picture, 2*edge)
	}
	size = size.Mul(min(edge, longer)).Div(longer)
	scaled := image.NewRGBA(image.Rect(0, 0, max(size.X, 1), max(size.Y, 1)))
	draw.Draw(scaled, scaled.Rect, image.White, image.Point{}, draw.Src)
	draw.ApproxBiLinear.Scale(scaled, scaled.Rect, picture, picture.Bounds(), draw.Over, nil)
	return scaled
}

// scaleToTile scales the square in the middle of a picture. The first step only samples, because the filter would take
// longer for all pixels than decoding them did.
func scaleToTile(picture image.Image) *image.RGBA {
	b := picture.Bounds()
	n := min(b.Dx(), b.Dy())
	middle := image.Rect(0, 0, n, n).Add(b.Min).Add(image.Pt(b.Dx()-n, b.Dy()-n).Div(2))
	if n > 3*tileSide {
		sampled := image.NewRGBA(image.Rect(0, 0, 3*tileSide, 3*tileSide))
		draw.ApproxBiLinear.Scale(sampled, sampled.Rect, picture, middle, draw.Src, nil)
		picture = sampled
		middle = sampled.Rect
	}
	scaled := image.NewRGBA(image.Rect(0, 0, tileSide, tileSide))
	draw.Draw(scaled, scaled.Rect, image.White, image.Point{}, draw.Src)
	draw.BiLinear.Scale(scaled, scaled.Rect, picture, middle, draw.Over, nil)
	return scaled
}

// applyOrientation turns and mirrors a thumbnail by an orientation of EXIF.
func applyOrientation(stored *image.RGBA, orientation int) *image.RGBA {
	if orientation < 2 || orientation > 8 {
		return stored
	}
	width, height := stored.Rect.Dx(), stored.Rect.Dy()
	if orientation >= 5 {
		width, height = height, width
	}
	oriented := image.NewRGBA(image.Rect(0, 0, width, height))
	for y := range height {
		for x := range width {
			u, v := width-1-x, height-1-y
			from := [...][2]int{2: {u, y}, {u, v}, {x, v}, {y, x}, {y, u}, {v, u}, {v, x}}[orientation]
			oriented.SetRGBA(x, y, stored.RGBAAt(from[0], from[1]))
		}
	}
	return oriented
}
