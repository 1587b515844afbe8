package mount

import "strings"

// DriveLetter returns the drive letter of a Windows mount point in the form "X:". "x:" and `X:\` are drive letters,
// too; for other points ok is false.
func DriveLetter(point string) (letter string, ok bool) {
	p := strings.TrimRight(point, `\/`)

	// The bit 0x20 turns a capital letter into a small one.
	if len(p) != 2 || p[1] != ':' || (p[0]|0x20) < 'a' || 'z' < (p[0]|0x20) {
		return "", false
	}
	return strings.ToUpper(p), true
}
