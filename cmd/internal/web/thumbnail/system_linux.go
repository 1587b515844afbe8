package thumbnail

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// ownProgram stays right after an update has replaced the program's file.
const ownProgram = "/proc/self/exe"

func executablePath() (string, error) { return ownProgram, nil }

// versionOf returns a text that differs between files, and changes with their bytes.
func versionOf(_ *os.File, info fs.FileInfo) string {
	st := info.Sys().(*syscall.Stat_t)
	return fmt.Sprint(st.Dev, st.Ino, st.Size, st.Mtim.Nano(), st.Ctim.Nano())
}

const nobody = 65534

// confineProcess limits the memory of this process, and gives up root's rights. After the change of its user, other
// processes of that user cannot read its memory.
//
// RLIMIT_DATA would let one allocation of any size pass, because Go maps its heap over addresses that it has reserved.
func confineProcess() error {
	var pages uint64
	text, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(text), &pages)
	}
	var limit syscall.Rlimit
	if err = cmp.Or(err, syscall.Getrlimit(syscall.RLIMIT_AS, &limit)); err != nil {
		return err
	}
	memoryLimit := min(limit.Cur, pages*uint64(os.Getpagesize())+memoryMax)
	err = cmp.Or(syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: memoryLimit, Max: memoryLimit}),
		syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}))
	if err != nil || (os.Geteuid() != 0 && os.Getuid() != 0) {
		return err
	}
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody)); err != nil {
		return fmt.Errorf("it cannot become the user nobody: %w", err)
	}
	return nil
}
