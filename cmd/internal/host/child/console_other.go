//go:build !windows

package child

import "os/exec"

// leaveConsole does nothing: only Windows kills all processes of a closed terminal.
func leaveConsole(*exec.Cmd) {}
