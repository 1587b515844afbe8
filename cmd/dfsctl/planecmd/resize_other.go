//go:build !linux

package planecmd

import "os"

// notifyResize never sends anything here. The size is sent with every key, and every few seconds.
func notifyResize() (changed <-chan os.Signal, stop func()) { return nil, func() {} }
