package thumbnail

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"image"
	"image/jpeg"
	"image/png"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/iotest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encodePNGChunk(kind string, data []byte) []byte {
	b := slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(data))), []byte(kind), data)
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[4:]))
}

// quadrantPhotos returns a JPEG and a PNG whose stored quadrants a, b, c and d get lighter in the order of reading.
func quadrantPhotos(t testing.TB, orientation byte) [][]byte {
	picture := image.NewGray(image.Rect(0, 0, 64, 32))
	for i := range picture.Pix {
		picture.Pix[i] = byte(32 + i%64/32*64 + i/64/16*128)
	}
	var jpegFile, pngFile bytes.Buffer
	must(t, errors.Join(jpeg.Encode(&jpegFile, picture, nil), png.Encode(&pngFile, picture)))

	bigEndianExif := []byte{'M', 'M', 0, 42, 0, 0, 0, 8, 0, 1, 1, 0x12, 0, 3, 0, 0, 0, 1, 0, orientation, 0, 0}
	littleEndianExif := []byte{'I', 'I', 42, 0, 8, 0, 0, 0, 1, 0, 0x12, 1, 3, 0, 1, 0, 0, 0, orientation, 0, 0, 0}
	return [][]byte{
		slices.Concat([]byte("\xff\xd8\xff\xfe\x00\x03x\xff\xe1\x00\x1e"), exifMark, bigEndianExif,
			jpegFile.Bytes()[2:]),
		slices.Concat(pngFile.Bytes()[:33], encodePNGChunk("eXIf", littleEndianExif), pngFile.Bytes()[33:]),
	}
}

func quadrantOrder(t *testing.T, thumbnail []byte) (names string) {
	t.Helper()
	picture, err := jpeg.Decode(bytes.NewReader(thumbnail))
	must(t, err)
	for i := range 4 {
		brightness, _, _, _ := picture.At(picture.Bounds().Dx()*(1+i%2*2)/4, picture.Bounds().Dy()*(1+i/2*2)/4).RGBA()
		names += string(rune('a' + brightness>>14))
	}
	return names
}

func expectPicture(t *testing.T, thumbnail []byte, want string, size image.Point) {
	t.Helper()
	config, err := jpeg.DecodeConfig(bytes.NewReader(thumbnail))
	must(t, err)
	if quadrantOrder(t, thumbnail) != want || image.Pt(config.Width, config.Height) != size {
		t.Errorf("%s in %dx%d, want %s in %v", quadrantOrder(t, thumbnail), config.Width, config.Height, want, size)
	}
}

func tileOfBytes(t *testing.T, generator *Generator, name string, photo []byte) ([]byte, error) {
	must(t, os.WriteFile(name, photo, 0o600))
	return thumbnailOfFile(t, generator, name, Tile)
}

func thumbnailOfFile(t *testing.T, generator *Generator, name string, size Size) ([]byte, error) {
	f, err := os.Open(name)
	must(t, err)
	defer f.Close()
	info, err := f.Stat()
	must(t, err)
	return generator.Thumbnail(t.Context(), f, info, size)
}

func TestThumbnailsAreUprightAndFollowTheirFile(t *testing.T) {
	generator := NewGenerator()
	name := filepath.Join(t.TempDir(), "photo")
	for orientation, want := range []string{
		"abcd", "abcd", "badc", "dcba", "cdab", "acbd", "cadb", "dbca", "bdac", "abcd",
	} {
		for _, photo := range quadrantPhotos(t, byte(orientation)) {
			// the size changes even if the mtime does not
			thumbnail, err := tileOfBytes(t, generator, name, append(photo, make([]byte, orientation)...))
			must(t, err)
			if quadrantOrder(t, thumbnail) != want {
				t.Errorf("%.4q with orientation %d shows %s, want %s",
					photo, orientation, quadrantOrder(t, thumbnail), want)
			}

			preview, err := thumbnailOfFile(t, generator, name, 16)
			size := image.Pt(16, 8)
			if 5 <= orientation && orientation <= 8 {
				size = image.Pt(8, 16)
			}
			must(t, err)
			expectPicture(t, preview, want, size)
		}
	}
}

func TestDamagedFilesHaveNoThumbnail(t *testing.T) {
	photo := quadrantPhotos(t, 1)[1]
	for _, damaged := range [][]byte{nil, []byte("<svg/>"), photo[:len(photo)-30], make([]byte, 1<<20)} {
		if _, err := tileOfBytes(t, NewGenerator(), filepath.Join(t.TempDir(), "a"),
			damaged); !errors.Is(err, ErrNone) {
			t.Errorf("%.10q: %v", damaged, err)
		}
	}

	unreadable := io.MultiReader(bytes.NewReader(photo[:40]), iotest.ErrReader(os.ErrClosed))
	if _, err := decode(t.Context(), unreadable, decodeOptions{}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a read error must not count as damage: %v", err)
	}
}

func TestCacheEvictsOldestThumbnails(t *testing.T) {
	cache := newPictureCache(3000)
	for _, key := range []string{"a", "b", "b", "c"} {
		cache.add(key, make([]byte, 1000))
	}
	if !slices.Equal(cache.order, []string{"b", "c"}) || len(cache.pictures) != 2 {
		t.Errorf("kept %q", cache.order)
	}
}

func TestTruncatedExifGivesNoWrongOrientation(t *testing.T) {
	photos := quadrantPhotos(t, 6)
	webp := slices.Concat([]byte("RIFF....WEBPVP8X\x01\x00\x00\x00..EXIF\x16\x00\x00\x00"), exifOf("png", photos[1]))
	for format, photo := range map[string][]byte{"jpeg": photos[0], "png": photos[1], "webp": webp} {
		for n := range len(photo) + 1 {
			if got := exifOrientation(exifOf(format, photo[:n:n])); got != 6 && (got != 0 || n == len(photo)) {
				t.Errorf("%d bytes of %s: %d", n, format, got)
			}
		}
	}
}

var sampleProfile = []byte("\x00\x00\x00\x18............RGB wide")

func photosWithProfile(t testing.TB) [][]byte {
	photos := quadrantPhotos(t, 1)
	packed := bytes.NewBufferString("name\x00\x00")
	w := zlib.NewWriter(packed)
	_, err := w.Write(sampleProfile)
	must(t, errors.Join(err, w.Close()))
	return [][]byte{withProfile(photos[0], sampleProfile),
		slices.Concat(photos[1][:33], encodePNGChunk("iCCP", packed.Bytes()), photos[1][33:])}
}

func TestPreviewsKeepTheirColoursAndDoNotGrow(t *testing.T) {
	for _, photo := range photosWithProfile(t) {
		preview, err := decode(t.Context(), bytes.NewReader(photo), decodeOptions{size: Preview(1)})
		must(t, err)
		expectPicture(t, preview, "abcd", image.Pt(64, 32))
		if !bytes.Contains(preview, sampleProfile) {
			t.Errorf("%.4q has lost its profile", photo)
		}
	}
}

func FuzzContainers(f *testing.F) {
	for _, photo := range photosWithProfile(f) {
		f.Add(photo)
	}
	f.Add([]byte("\x00\x00\x00\x0cftypqt  \x00\x00\x00\x01mdat\x7f\xff\xff\xff\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		profileOf("jpeg", b)
		profileOf("png", b)

		file := io.NewSectionReader(bytes.NewReader(b), 0, 1<<40)
		kind, err := detectFormat(file)
		must(t, err)
		spans, err := kind.neededRanges(file)
		must(t, err)

		var end, sum int64
		for _, s := range spans {
			sum += s.length
			if s.offset < end || s.length < 0 || s.offset+s.length > file.Size() || sum > readMax {
				t.Fatal(spans)
			}
			end = s.offset + s.length
		}
	})
}
