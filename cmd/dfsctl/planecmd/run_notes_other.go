//go:build !linux

package planecmd

import "os"

// isPipeDrained cannot look into a pipe here.
func isPipeDrained(*os.File) bool { return false }
