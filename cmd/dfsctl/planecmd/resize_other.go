//go:build !linux

package planecmd

import "os"

// resizes never sends anything here. The size is sent with every key, and every few seconds.
func resizes() (changed <-chan os.Signal, forget func()) { return nil, func() {} }
