//go:build !linux

package child

import "os/exec"

func watchCrashes(*exec.Cmd, func() error) (ended func() (diskFull bool)) {
	return func() bool { return false }
}
