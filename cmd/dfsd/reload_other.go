//go:build !linux

package main

import (
	"context"

	"github.com/spf13/cobra"
)

// reloader does nothing on this system.
type reloader struct{}

func newReloader(*supervisor, *cobra.Command) *reloader { return &reloader{} }

func (*reloader) serve(context.Context, *driveUsers, func()) {}
func (*reloader) due() bool                                  { return false }
func (*reloader) execute() error                             { return nil }
func (*reloader) retreat() bool                              { return false }

func continueReload(*cobra.Command) (is bool, err error) { return false, nil }

func reloadCheckCommands() []*cobra.Command { return nil }
