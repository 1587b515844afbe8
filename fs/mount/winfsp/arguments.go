package winfsp

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
)

func (opts *Options) setDefaults() {
	opts.Source = cmp.Or(opts.Source, "dfs")
	opts.Label = sanitizeLabel(opts.Label)
	if opts.Label == "" {
		opts.Label = "dfs"
	}
	opts.Windows = opts.Windows || runtime.GOOS == "windows"
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
}

// labelMax is the longest label of a volume.
const labelMax = 32

// sanitizeLabel returns s without the characters that a label, or WinFsp's list of options, cannot contain.
func sanitizeLabel(s string) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' || strings.ContainsRune(`\,"*?/|.;:+=<>[]`, r) {
			return -1
		}
		return r
	}, s)
	return s[:min(len(s), labelMax)]
}

// threadCount is the number of requests that WinFsp passes on at once. Its default, 4 to 16, would let a few reads that
// wait for other peers stop all programs.
const threadCount = 64

// arguments returns the command line for cgofuse.
func (opts *Options) arguments(windows bool) []string {
	if !windows {
		source := strings.NewReplacer(`\`, `\\`, ",", `\,`).Replace(opts.Source)
		args := []string{"-o", "fsname=" + source, "-o", "subtype=dfs-libfuse", "-o", "default_permissions"}
		if os.Geteuid() == 0 {
			args = append(args, "-o", "allow_other")
		}
		return args
	}
	return []string{
		"-o", "uid=-1,gid=-1", // the drive's numbers mean nothing to Windows
		"-o", "FileSecurity=" + opts.securityDescriptor(),
		"-o", "volname=" + opts.Label,
		"-o", fmt.Sprintf("VolumeSerialNumber=%x", opts.Serial),
		"-o", "ExactFileSystemName=NTFS", // with another name, no program can be started as administrator
		"-o", fmt.Sprint("ThreadCount=", threadCount),
		"-o", "FileInfoTimeout=0", // the kernel caches nothing, not even bytes
		"-o", "FlushOnCleanup=1", // CloseHandle waits for the flush; WinFsp before 2.2 ignores this option
	}
}
