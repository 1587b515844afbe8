//go:build linux && !amd64

package jail

// Newer architectures have only the newer forms.
var (
	oldCalls, oldProcessCalls []uint32
	oldNodes                  []syscallRule
)
