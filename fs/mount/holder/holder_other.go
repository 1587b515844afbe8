//go:build !linux

package holder

import (
	"log/slog"
	"os/exec"
	"time"
)

// Holder holds nothing on this system.
type Holder struct{}

// New returns a Holder.
func New(time.Duration, *slog.Logger) *Holder { return &Holder{} }

func (*Holder) Connect(*exec.Cmd) (ended func()) { return func() {} }
func (*Holder) Drop()                            {}

// DaemonLink does not exist on this system.
type DaemonLink struct{}

// Dial returns nil.
func Dial() *DaemonLink { return nil }

func (*DaemonLink) HoldsMount() bool              { return false }
func (*DaemonLink) SetDaemon(MountHandOverSource) {}
