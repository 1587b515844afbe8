package planecmd

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"dfs/cmd/internal/cli"
	"dfs/net/procstat"
	"dfs/sched/plane"
)

// inheritEnv returns the variables for a task. A bare NAME gets the caller's value. The caller's umask and limit
// on open files are added.
func inheritEnv(env []string) (vars []string) {
	for _, v := range env {
		if value, ok := os.LookupEnv(v); ok && !strings.Contains(v, "=") {
			v += "=" + value
		}
		vars = append(vars, v)
	}
	return plane.RunOptions{Umask: umask(), OpenFiles: fileLimit(), Notes: true}.Variables(vars)
}

// homeOnDrive returns the caller's home without symbolic links, because a task lacks those outside the drive. The
// result is "" if that home is not on the drive.
func (x *SubcommandFactory) homeOnDrive() string {
	home := os.Getenv("HOME")
	target, err := filepath.EvalSymlinks(home)
	if err != nil || !filepath.IsAbs(home) || !x.isOnDrive(target) {
		return ""
	}
	return target
}

// homeEnv returns the variables that tell a task how the caller's home could be passed, if that is on the drive.
func (x *SubcommandFactory) homeEnv() []string {
	home := x.homeOnDrive()
	if home == "" {
		return nil
	}

	flag := "--env HOME"
	if home != filepath.Clean(os.Getenv("HOME")) {
		flag += "=" + cli.ShellQuote(home)
	}
	return plane.RunOptions{HomeFlag: flag}.Variables(nil)
}

// umask returns the umask of this process, or nil on other systems than Linux. The system call would change it.
var umask = sync.OnceValue(func() *uint32 {
	var mask uint32
	if _, err := fmt.Sscanf(procstat.ReadOwnStatus().Field("Umask"), "%o", &mask); err != nil {
		return nil
	}
	return &mask
})

// newBatchEnv returns the variables that make this number of tasks one batch.
func newBatchEnv(size int) []string {
	return plane.RunOptions{Batch: plane.BatchName{Random: rand.Uint64(), Size: size}}.Variables(nil)
}
