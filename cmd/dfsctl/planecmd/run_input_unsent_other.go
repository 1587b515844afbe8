//go:build !linux

package planecmd

import "os"

// stateOfPipe cannot look into a pipe here.
func stateOfPipe(*os.File) inputState { return inputUnknown }
