package planecmd

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"

	"dfs/sched/plane"
)

// inheritEnv returns the variables for a task. A bare NAME gets the caller's value, and the caller's umask is added.
func inheritEnv(env []string) (vars []string) {
	for _, v := range env {
		if value, ok := os.LookupEnv(v); ok && !strings.Contains(v, "=") {
			v += "=" + value
		}
		vars = append(vars, v)
	}
	return plane.RunOptions{Umask: umask(), Notes: true}.Variables(vars)
}

// umask returns the umask of this process, or nil on other systems than Linux. The system call would change it.
var umask = sync.OnceValue(func() *uint32 {
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "\nUmask:")
	var mask uint32
	if _, err := fmt.Sscanf(rest, "%o", &mask); err != nil {
		return nil
	}
	return &mask
})

// newBatchEnv returns the variables that make this number of tasks one batch.
func newBatchEnv(size int) []string {
	return plane.RunOptions{Batch: plane.BatchName{Random: rand.Uint64(), Size: size}}.Variables(nil)
}
