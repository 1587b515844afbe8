package winfsp

import (
	"strings"
	"unicode/utf8"
)

// A name on the drive has 1 to 255 bytes, without "/" and zero. A name on Windows is UTF-16 without < > : " / \ | ? *
// and control characters. It does not end in a dot or space, and is not the name of a device (CON, NUL, COM1 ..., with
// or without an extension).
//
// U+F0xx stands for the byte xx in three cases: Windows does not allow the byte at this place, the byte is not part of
// valid UTF-8, or it is part of a character from U+F000 to U+F0FF. So every name can be shown, within 255 UTF-16 units,
// and two names never look the same. Of a name that ends in a dot or space, only that last character is replaced; of a
// device, only the first letter.
//
// WinFsp does the same for reserved and control characters itself, so these may come back unreplaced. It leaves all
// other names alone.

const (
	privateUseFirst = 0xf000
	privateUseLast  = 0xf0ff
	reservedChars   = `<>:"\|?*`
)

// toWindows returns the Windows name of a file on the drive.
func toWindows(name string) string { return escape(name, true) }

// fromWindows is the inverse of toWindows. It returns false if no name on the drive is shown like that.
func fromWindows(shown string) (name string, ok bool) {
	b := make([]byte, 0, len(shown))
	for i := 0; i < len(shown); {
		r, n := utf8.DecodeRuneInString(shown[i:])
		if privateUseFirst <= r && r <= privateUseLast {
			b = append(b, byte(r-privateUseFirst))
		} else {
			b = append(b, shown[i:i+n]...)
		}
		i += n
	}

	name = string(b)
	if strings.ContainsAny(name, "/\x00") {
		return "", false
	}
	// A name may come back without its replacements. But a replacement that toWindows would not make is invalid;
	// otherwise two names on Windows would be one on the drive.
	return name, escape(shown, false) == toWindows(name)
}

// escape replaces characters that Windows does not allow. If escapePrivate is set, it also replaces characters from
// U+F000 to U+F0FF.
func escape(s string, escapePrivate bool) string {
	if isPlainName(s) {
		return s
	}

	var b strings.Builder
	last := len(s) - 1
	dev := isDeviceName(s)
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && n == 1, escapePrivate && privateUseFirst <= r && r <= privateUseLast:
			for _, c := range []byte(s[i : i+n]) {
				b.WriteRune(privateUseFirst + rune(c))
			}
		case r < ' ' || strings.ContainsRune(reservedChars, r), i == last && (r == '.' || r == ' '), i == 0 && dev:
			b.WriteRune(privateUseFirst + r)
		default:
			b.WriteRune(r)
		}
		i += n
	}
	return b.String()
}

// isPlainName reports whether a name certainly needs no replacement, which is true for most.
func isPlainName(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') ||
			c == '_' || c == '-' || c == '.'
		if !letter {
			return false
		}
	}
	return s != "" && s[len(s)-1] != '.' && !isDeviceName(s)
}

// deviceNames are names that Windows reserves in every directory.
var deviceNames = map[string]bool{
	"con":     true,
	"prn":     true,
	"aux":     true,
	"nul":     true,
	"conin$":  true,
	"conout$": true,
}

// isDeviceName reports whether Windows takes name for a device. Only the part before the first dot or colon counts,
// without trailing spaces.
func isDeviceName(name string) bool {
	stem := name
	if i := strings.IndexAny(name, ".:"); i >= 0 {
		stem = name[:i]
	}
	stem = strings.TrimRight(stem, " ")
	if len(stem) < 3 || len(stem) > 7 {
		return false
	}

	stem = strings.ToLower(stem)
	if deviceNames[stem] {
		return true
	}

	port, numbered := strings.CutPrefix(stem, "com")
	if !numbered {
		port, numbered = strings.CutPrefix(stem, "lpt")
	}
	switch {
	case !numbered:
		return false
	case len(port) == 1:
		return '0' <= port[0] && port[0] <= '9'
	}
	return port == "¹" || port == "²" || port == "³"
}
