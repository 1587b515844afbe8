package main

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/backup"
	"dfs/cmd/internal/peerconf"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/control"
)

const runtimeProbeTimeout = 20 * time.Second // a sandbox is tried, on a machine that may be busy

// taskRuntimeAvailability is a runtime of the sidecar; see runner.RuntimeAvailability, whose package has all
// interpreters.
type taskRuntimeAvailability struct {
	Runtime string `json:"runtime"`
	Missing string `json:"missing"`
	Fix     string `json:"fix"`
	Trusted string `json:"trusted"`
}

// queryRuntimes asks the sidecar which programs it can run. If none runs, one is started for that.
func queryRuntimes(ctx context.Context, cfg peerconf.Config, running bool) ([]taskRuntimeAvailability, error) {
	ctx, cancel := context.WithTimeout(ctx, runtimeProbeTimeout)
	defer cancel()
	var text []byte
	var err error
	if running {
		text, err = sidecarHealth(ctx, cfg.Data)
	} else {
		text, err = trySandbox(ctx, cfg.Weaker)
	}

	var doc struct {
		Runtimes []taskRuntimeAvailability `json:"runtimes"`
	}
	if err == nil {
		err = json.Unmarshal(text, &doc)
	}
	return doc.Runtimes, err
}

func checkPrograms(ctx context.Context, cfg peerconf.Config, running bool) doctorCheckResult {
	runtimes, err := queryRuntimes(ctx, cfg, running)
	if err != nil {
		return failedCheck("programs", "look into the log of dfsd up",
			"the control plane does not say which it can run: %v", err)
	}
	if nativeStatus := nativeRuntime(runtimes); running && nativeStatus.Missing != "" && nativeStatus.Trusted != "" {
		return evaluateTrusted(runtimes)
	}
	return evaluateRuntimes(runtimes, runtime.GOOS)
}

// evaluateTrusted describes a peer that runs commands only because of `dfsd dev --trust-own-tasks`.
func evaluateTrusted(runtimes []taskRuntimeAvailability) doctorCheckResult {
	nativeStatus := nativeRuntime(runtimes)
	note := "until dfsd dev ends, your own commands run " + nativeStatus.Trusted + "; those of others are refused"
	if nativeStatus.Fix != "" {
		note += " (to allow them: " + nativeStatus.Fix + ")"
	}
	for _, status := range runtimes {
		if status != nativeStatus && status.Missing != "" {
			note += "; " + status.Missing
		}
	}
	return passedCheck("programs", "%s", note)
}

func evaluateRuntimes(runtimes []taskRuntimeAvailability, system string) doctorCheckResult {
	if system != "linux" { // the user cannot change what these systems lack
		var workingRuntimes []string
		for _, status := range runtimes {
			if status.Missing == "" {
				workingRuntimes = append(workingRuntimes, status.Runtime)
			}
		}
		return passedCheck("programs", "these run here: %s; a sandbox for commands and python3 needs Linux",
			cmp.Or(strings.Join(workingRuntimes, ", "), "none"))
	}

	note := "commands and python3 run in a sandbox"
	for _, status := range runtimes {
		switch {
		case status.Missing == "":
		case status.Runtime == "python3":
			note = "commands run in a sandbox; " + status.Missing
		default:
			programs := status.Runtime + " programs"
			if status.Runtime == "native" {
				programs = "commands and python3 programs"
			}
			return failedCheck("programs", cmp.Or(status.Fix, "run them on other peers"), "%s do not run here: %s",
				programs,
				status.Missing)
		}
	}
	return passedCheck("programs", "%s", note)
}

func sidecarHealth(ctx context.Context, dataDir string) ([]byte, error) {
	client := localrpc.NewClient(localrpc.Options{Host: "plane", Server: "control plane", AnswerMax: 1 << 20,
		Dial: func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, dataDir, control.SocketName) }})
	health, _, err := client.Call(ctx, "health", http.MethodGet, "/health", nil)
	return health, err
}

func trySandbox(ctx context.Context, weakerSandbox bool) ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{"runtimes"}
	if weakerSandbox {
		args = append(args, "--weaker-sandbox")
	}
	cmd := exec.CommandContext(ctx, supervisor.SidecarBeside(self), args...)
	cmd.WaitDelay = time.Second // a sandbox that hangs may keep the output open
	return cmd.Output()
}

// checkRestic is a problem only for a peer that has a schedule of backups.
func checkRestic(ctx context.Context, dataDir string) doctorCheckResult {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, id := range backups.ScheduledIDs(dataDir) {
		access, _ := admin.NewClient(dataDir).BackupAccess(ctx, id) // without a daemon, PATH is searched
		if _, err := backup.FindProgram(access.Program); err != nil {
			return failedCheck("backup", fault.NextStep(err),
				"this peer has a schedule of backups, and restic is missing")
		}
	}
	if _, err := backup.FindProgram(""); err != nil {
		return passedCheck("backup", "dfsctl backup needs the package restic, which is not in PATH")
	}
	return passedCheck("backup", "restic is installed")
}
