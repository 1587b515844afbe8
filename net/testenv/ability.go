package testenv

import (
	"sync"
	"testing"
)

// Ability is something that a machine may deny to tests. Only an attempt tells: root in a container cannot mount, and
// an ordinary user on a desktop can.
type Ability string

// The abilities that Need and Has try themselves.
const (
	OtherUsers     Ability = "act as other users"
	Mounts         Ability = "mount in a private namespace"
	Networks       Ability = "create network namespaces"
	UserNamespaces Ability = "use user namespaces"
)

// The abilities that only higher layers can try. They pass a failure to Lacks.
const (
	FUSE          Ability = "mount FUSE"
	Sandbox       Ability = "start a sandbox"
	WholeSandbox  Ability = "start a sandbox with all its layers"
	ControlGroups Ability = "create control groups with limits"
	UnifiedGroups Ability = "create control groups of version 2"
)

// Need skips the test unless this process has all the abilities.
func Need(t testing.TB, abilities ...Ability) {
	t.Helper()
	for _, a := range abilities {
		if err := tryOnce(a); err != nil {
			Lacks(t, a, err)
		}
	}
}

// Has reports whether this process has the ability.
func Has(a Ability) bool { return tryOnce(a) == nil }

// Lacks skips a test whose attempt to use an ability has failed with cause.
func Lacks(t testing.TB, a Ability, cause any) {
	t.Helper()
	t.Skipf("cannot %s here: %v", a, cause)
}

var attempts sync.Map // from Ability to func() error

func tryOnce(a Ability) error {
	attempt, _ := attempts.LoadOrStore(a, sync.OnceValue(func() error { return try(a) }))
	return attempt.(func() error)()
}
