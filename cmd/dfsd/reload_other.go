//go:build !linux

package main

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// reloader does nothing on this system.
type reloader struct{}

func newReloader(*supervisor, *cobra.Command) *reloader { return &reloader{} }

func (*reloader) begin(context.Context, reloadRequest, cli.Edits) error {
	return fault.New("reload", fault.Unsupported, onlyLinux)
}

func (*reloader) routes(context.Context, *http.ServeMux) {}
func (*reloader) due() bool                              { return false }
func (*reloader) execute() error                         { return nil }
func (*reloader) retreat() bool                          { return false }

func continueReload(*cobra.Command) (is bool, err error) { return false, nil }

func reloadCheckCommands() []*cobra.Command { return nil }
