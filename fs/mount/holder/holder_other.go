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

// Link does not exist on this system.
type Link struct{}

// Dial returns nil.
func Dial() *Link { return nil }

func (*Link) Holds() bool   { return false }
func (*Link) Answer(Daemon) {}
