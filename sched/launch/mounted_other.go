//go:build !linux

package launch

// isMounted is needed only for trusted jobs, which only Linux has.
func isMounted(string) bool { return false }
