//go:build !linux && !windows

package mount

import "dfs/net/fault"

// Ready checks nothing on this system; Attach returns the errors.
func Ready() error { return nil }

// Try returns fault.Unsupported.
func Try(string) error {
	return fault.New("mount", fault.Unsupported, "dfs cannot mount on this system")
}
