package thumbnail

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"io"
	"slices"
)

const (
	app2       = 0xe2
	profileMax = 60_000 // bytes; fits into one segment of a JPEG
)

var profileMark = []byte("ICC_PROFILE\x00\x01\x01") // part 1 of 1

// profileOf returns the ICC profile of a photo in RGB, or nil. Without it, the photos of phones look pale.
func profileOf(format string, photo []byte) []byte {
	var profile []byte
	switch format {
	case "jpeg":
		profile = jpegSegment(photo, app2, profileMark)
	case "png":
		_, packed, _ := bytes.Cut(pngChunk(photo, "iCCP"), []byte{0, 0}) // after its name and method
		if r, err := zlib.NewReader(bytes.NewReader(packed)); err == nil {
			profile, _ = io.ReadAll(io.LimitReader(r, profileMax)) // its length is checked below
		}
	}
	if len(profile) < 20 || string(profile[16:20]) != "RGB " {
		return nil
	}
	if length := binary.BigEndian.Uint32(profile); length <= uint32(min(len(profile), profileMax)) {
		return profile[:length]
	}
	return nil
}

// withProfile adds a result of profileOf to a JPEG.
func withProfile(picture, profile []byte) []byte {
	if len(profile) == 0 {
		return picture
	}
	head := binary.BigEndian.AppendUint16([]byte{0xff, app2}, uint16(2+len(profileMark)+len(profile)))
	return slices.Concat(picture[:2], head, profileMark, profile, picture[2:])
}
