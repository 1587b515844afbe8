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
	side       = 288    // pixels of a thumbnail
	mostBytes  = 13_000 // of a thumbnail, so that a screen of them stays below a megabyte
	mostRead   = 64 << 20
	mostPixels = 120_000_000
	mostMemory = 512 << 20

	decoderName = "dfs-thumbnail" // the decoder's os.Args[0]
	crashed     = 2               // the exit code of a Go program that panics, or gets no more memory
)

// Every program that can start a decoder must also be able to be one, so this is not left to its main function.
func init() {
	if len(os.Args) != 1 || os.Args[0] != decoderName {
		return
	}
	err := confine()
	if err == nil {
		err = convert(os.Stdout, bufio.NewReader(os.Stdin))
	}
	if err != nil {
		fmt.Fprint(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// convert writes the thumbnail of a photo, or nothing if it can have none.
func convert(to io.Writer, from io.Reader) error {
	var photo bytes.Buffer
	size, format, err := image.DecodeConfig(io.TeeReader(from, &photo))
	if pixels := int64(size.Width) * int64(size.Height); err != nil || pixels <= 0 || pixels > mostPixels {
		return nil
	}
	if _, err := photo.ReadFrom(from); err != nil {
		return err
	}
	turn := orientation(exifOf(format, photo.Bytes()))
	whole, _, err := image.Decode(&photo)
	if err != nil {
		return nil
	}
	small := upright(shrink(whole), turn)
	var out bytes.Buffer
	for _, quality := range []int{78, 62, 45, 30, 18, 8} {
		out.Reset()
		if err := jpeg.Encode(&out, small, &jpeg.Options{Quality: quality}); err != nil {
			return err
		}
		if out.Len() <= mostBytes {
			break
		}
	}
	_, err = out.WriteTo(to)
	return err
}

// shrink scales the square in the middle of a picture. The first step only samples, because the filter would take
// longer for all pixels than decoding them did.
func shrink(whole image.Image) *image.RGBA {
	b := whole.Bounds()
	n := min(b.Dx(), b.Dy())
	middle := image.Rect(0, 0, n, n).Add(b.Min).Add(image.Pt(b.Dx()-n, b.Dy()-n).Div(2))
	if n > 3*side {
		sampled := image.NewRGBA(image.Rect(0, 0, 3*side, 3*side))
		draw.ApproxBiLinear.Scale(sampled, sampled.Rect, whole, middle, draw.Src, nil)
		whole, middle = sampled, sampled.Rect
	}
	small := image.NewRGBA(image.Rect(0, 0, side, side))
	draw.Draw(small, small.Rect, image.White, image.Point{}, draw.Src)
	draw.BiLinear.Scale(small, small.Rect, whole, middle, draw.Over, nil)
	return small
}

// upright turns and mirrors a thumbnail by an orientation of EXIF.
func upright(stored *image.RGBA, orientation int) *image.RGBA {
	if orientation < 2 || orientation > 8 {
		return stored
	}
	shown := image.NewRGBA(stored.Rect)
	for y := range side {
		for x := range side {
			u, v := side-1-x, side-1-y
			from := [...][2]int{2: {u, y}, {u, v}, {x, v}, {y, x}, {y, u}, {v, u}, {v, x}}[orientation]
			shown.SetRGBA(x, y, stored.RGBAAt(from[0], from[1]))
		}
	}
	return shown
}
