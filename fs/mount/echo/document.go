package echo

import (
	"slices"
	"strings"
)

// HeadBytes is the number of first bytes that IsNotProgram needs.
const HeadBytes = 64

// mediaMagic has the marks of documents, pictures, songs and films, by their offset.
var mediaMagic = map[int][]string{
	0: {
		"%PDF-", `{\rtf`, "AT&TFORM", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
		"\x89PNG", "GIF87a", "GIF89a", "II*\x00", "MM\x00*", "\xff\xd8\xff",
		"ID3\x02", "ID3\x03", "ID3\x04", "fLaC", "OggS\x00", "wvpk", "\x30\x26\xb2\x75",
		"\xff\xfb", "\xff\xfa", "\xff\xf3", "\xff\xf2", "\xff\xe3", "\xff\xf1", "\xff\xf9", // frames of MP3 and AAC
		"\x1a\x45\xdf\xa3", "\x00\x00\x01\xba", "FLV\x01",
	},
	4: {"ftyp", "moov"},
	8: {"WAVE", "AVI LIST", "WEBPVP8", "AIFF", "AIFC"},
	// The first name in a ZIP archive. Other archives may be programs, such as those of Java.
	30: {"mimetype", "[Content_Types].xml", "_rels/", "docProps/", "word/", "xl/", "ppt/"},
}

// containerMagic has the beginnings of the files whose marks have an offset.
var containerMagic = map[int][]string{0: {""}, 4: {"\x00"}, 8: {"RIFF", "FORM"}, 30: {"PK\x03\x04"}}

// IsNotProgram reports whether the first bytes of a file show that nobody will run it. Unknown bytes do not, because a
// shell runs any text, and binfmt_misc adds further formats.
func IsNotProgram(head string) bool {
	for off, marks := range mediaMagic {
		if len(head) > off && hasAnyPrefix(head, containerMagic[off]) && hasAnyPrefix(head[off:], marks) {
			return true
		}
	}
	return false
}

func hasAnyPrefix(s string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}
