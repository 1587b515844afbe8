//go:build !linux

package supervisor

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsd/upsocket"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// reloader does nothing on this system.
type reloader struct{}

func newReloader(*Supervisor, *cobra.Command) *reloader { return &reloader{} }

func (*reloader) begin(context.Context, upsocket.ReloadRequest, peerconf.FileEdits) (jobs string, err error) {
	return "", fault.New("reload", fault.Unsupported, upsocket.OnlyLinux)
}

func (*reloader) plan(context.Context, peerconf.SettingsChange) (upsocket.ReloadPlan, error) {
	return upsocket.ReloadPlan{KeepsTasks: true}, nil
}

func (*Supervisor) restartTasksIfMountEnds(context.Context) {}

func (*reloader) passOn(*Supervisor)                        {}
func (*reloader) addRoutes(context.Context, *http.ServeMux) {}
func (*reloader) isPending() bool                           { return false }
func (*reloader) execute() error                            { return nil }
func (*reloader) revertSettings() bool                      { return false }

// ContinueReload reports false on this system.
func ContinueReload(*cobra.Command, SaveSettingsFunc) (is bool, err error) { return false, nil }

// ReloadCheckCommands returns none on this system.
func ReloadCheckCommands() []*cobra.Command { return nil }
