//go:build !linux

package planecmd

import "os"

// drained cannot look into a pipe here.
func drained(*os.File) bool { return false }
