package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
)

// quitTests sends SIGQUIT to the test program of a package. It is the child of go test that was started in the
// package's directory.
func quitTests(ctx context.Context, goTest int, pkg string) {
	dir, err := command(ctx, "go", "list", "-find", "-f", "{{.Dir}}", pkg).Output()
	if err != nil {
		return // the watchdog aborts the run
	}
	for _, pid := range childrenByParent()[goTest] {
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if slices.Contains(strings.Split(string(env), "\x00"), "PWD="+strings.TrimSpace(string(dir))) {
			_ = syscall.Kill(pid, syscall.SIGQUIT) // it may have ended
		}
	}
}
