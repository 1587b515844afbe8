package testenv

import (
	"sync"
	"testing"
)

// HostCapability is something that a machine may deny to tests. Only an attempt tells: root in a container cannot
// mount, and an ordinary user on a desktop can.
type HostCapability string

// The abilities that Need and Has try themselves.
const (
	OtherUsers     HostCapability = "act as other users"
	Mounts         HostCapability = "mount in a private namespace"
	Networks       HostCapability = "create network namespaces"
	UserNamespaces HostCapability = "use user namespaces"
)

// The abilities that only higher layers can try. They pass a failure to Lacks.
const (
	FUSE          HostCapability = "mount FUSE"
	Sandbox       HostCapability = "start a sandbox"
	WholeSandbox  HostCapability = "start a sandbox with all its layers"
	ControlGroups HostCapability = "create control groups with limits"
	UnifiedGroups HostCapability = "create control groups of version 2"
)

// Need skips the test unless this process has all the abilities.
func Need(t testing.TB, abilities ...HostCapability) {
	t.Helper()
	for _, a := range abilities {
		if err := tryOnce(a); err != nil {
			Lacks(t, a, err)
		}
	}
}

// Has reports whether this process has the ability.
func Has(a HostCapability) bool { return tryOnce(a) == nil }

// Lacks skips a test whose attempt to use an ability has failed with cause.
func Lacks(t testing.TB, a HostCapability, cause any) {
	t.Helper()
	t.Skipf("cannot %s here: %v", a, cause)
}

var attempts sync.Map // from HostCapability to func() error

func tryOnce(a HostCapability) error {
	attempt, _ := attempts.LoadOrStore(a, sync.OnceValue(func() error { return try(a) }))
	return attempt.(func() error)()
}
