package thumbnail

import (
	"bytes"
	"encoding/binary"
)

var exifMark = []byte("Exif\x00\x00")

// skip returns b without its first n bytes.
func skip(b []byte, n int64) []byte { return b[min(n, int64(len(b))):] }

// jpegSegment returns the rest of a JPEG after the mark that begins a segment of a kind, or nil.
func jpegSegment(b []byte, kind byte, mark []byte) []byte {
	const scan = 0xda
	for b = skip(b, 2); len(b) >= 4 && b[0] == 0xff && b[1] != scan; {
		if rest, ok := bytes.CutPrefix(b[4:], mark); ok && b[1] == kind {
			return rest
		}
		if b[1] == 0xff { // padding
			b = b[1:]
		} else {
			b = skip(b, 2+int64(binary.BigEndian.Uint16(b[2:])))
		}
	}
	return nil
}

// pngChunk returns the rest of a PNG from the data of a chunk, or nil.
func pngChunk(b []byte, kind string) []byte {
	for b = skip(b, 8); len(b) >= 8; b = skip(b, 12+int64(binary.BigEndian.Uint32(b))) {
		if string(b[4:8]) == kind {
			return b[8:]
		}
	}
	return nil
}

// exifOf returns the rest of a photo from the TIFF header of its EXIF data, or nil.
func exifOf(format string, b []byte) []byte {
	switch format {
	case "jpeg":
		const app1 = 0xe1
		return jpegSegment(b, app1, exifMark)
	case "png":
		return pngChunk(b, "eXIf")
	case "webp":
		for b = skip(b, 12); len(b) >= 8; b = skip(b, (9+int64(binary.LittleEndian.Uint32(b[4:])))&^1) {
			if string(b[:4]) == "EXIF" {
				return bytes.TrimPrefix(b[8:], exifMark)
			}
		}
	}
	return nil
}

// exifOrientation returns that tag of the first directory in EXIF data, or 0.
func exifOrientation(tiff []byte) int {
	const tag, entry = 0x112, 12
	if len(tiff) < 8 {
		return 0
	}
	var order binary.ByteOrder = binary.BigEndian
	if tiff[0] == 'I' {
		order = binary.LittleEndian
	}
	dir := skip(tiff, int64(order.Uint32(tiff[4:])))
	if len(dir) < 2 {
		return 0
	}
	for n, b := order.Uint16(dir), dir[2:]; n > 0 && len(b) >= entry; n, b = n-1, b[entry:] {
		if order.Uint16(b) == tag {
			return int(order.Uint16(b[8:]))
		}
	}
	return 0
}
