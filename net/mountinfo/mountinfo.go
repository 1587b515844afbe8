// Package mountinfo reads the table of mounts of Linux, /proc/PID/mountinfo. See proc_pid_mountinfo(5).
package mountinfo

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"dfs/net/fault"
	"dfs/net/fspath"
)

// Self is the table of the mounts that this process sees.
const Self = "/proc/self/mountinfo"

// Mount is one line of the table.
type Mount struct {
	ID        string
	Parent    string // ID of the mount that contains Point
	Device    string // "major:minor"
	Root      string // the directory of the file system that appears at Point
	Point     string
	Options   string // of the mount
	Type      string // such as "fuse.dfs"
	Source    string // for a drive, its data directory
	FSOptions string // of the file system
}

// IsReadOnly reports whether the mount itself is read-only. Other mounts of its file system may be writable.
func (m Mount) IsReadOnly() bool { return slices.Contains(strings.Split(m.Options, ","), "ro") }

// IsFSReadOnly reports whether the file system is read-only, in all of its mounts.
func (m Mount) IsFSReadOnly() bool { return slices.Contains(strings.Split(m.FSOptions, ","), "ro") }

// Read parses the table in a file, such as Self.
func Read(path string) ([]Mount, error) {
	table, err := os.ReadFile(path)
	if err != nil {
		return nil, fault.WrapKind("mount table", fault.Unsupported, err)
	}
	return Parse(string(table))
}

// Parse returns the mounts in the order of the table: lower ones first. An invalid line is fault.Invalid, and the
// mounts of the other lines are returned with the error.
func Parse(table string) (mounts []Mount, err error) {
	for line := range strings.Lines(table) {
		line = strings.TrimSuffix(line, "\n")
		// Only spaces separate fields: a source may be empty, and the kernel does not escape all other white space.
		left, right, ok := strings.Cut(line, " - ")
		before := strings.Split(left, " ")
		after := append(strings.Split(right, " "), "", "")
		if !ok || len(before) < 6 || after[0] == "" {
			err = fault.New("mount table", fault.Invalid, "line %q", line)
			continue
		}
		mounts = append(mounts, Mount{
			ID:        before[0],
			Parent:    before[1],
			Device:    before[2],
			Root:      unescape(before[3]),
			Point:     unescape(before[4]),
			Options:   before[5],
			Type:      after[0],
			Source:    unescape(after[1]),
			FSOptions: after[2],
		})
	}
	return mounts, err
}

// Containing returns the mount that holds path, or the zero Mount. The path must be absolute and free of links.
func Containing(mounts []Mount, path string) (containing Mount) {
	for _, m := range mounts { // at the same point, a later mount covers an earlier one
		if fspath.IsWithin(path, m.Point) && len(m.Point) >= len(containing.Point) {
			containing = m
		}
	}
	return containing
}

// unescape decodes the kernel's octal escapes of space, tab, newline and backslash.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(c))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
