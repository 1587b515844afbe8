//go:build !linux

package bufpool

// WithContiguous lends n bytes with any contents until use returns. Only on Linux do they lie in a huge page.
func WithContiguous(n int, use func([]byte)) { withBuffer(n, use) }
