package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/dfsd/supervisor"
	"dfs/cmd/internal/copying/backup"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/control"
	"dfs/sched/gpu/nvidia"
)

const (
	runtimeProbeTimeout = 20 * time.Second // a sandbox is tried, on a machine that may be busy
	sidecarRetryDelay   = 100 * time.Millisecond
)

// taskRuntimeAvailability is a runtime of the sidecar; see runner.RuntimeAvailability, whose package has all
// interpreters.
type taskRuntimeAvailability struct {
	Runtime string `json:"runtime"`
	Missing string `json:"missing"`
	Fix     string `json:"fix"`
	Trusted string `json:"trusted"`
}

// taskAbilities is the sidecar's report of the programs that it can run.
type taskAbilities struct {
	Runtimes          []taskRuntimeAvailability `json:"runtimes"`
	SandboxIncomplete bool                      `json:"sandbox_incomplete"`

	GPUs *nvidia.Inventory `json:"gpus"` // nil: it has not looked for any
}

// queryAbilities asks the sidecar which programs it can run. If none runs, one is started for that.
func queryAbilities(ctx context.Context, cfg peerconf.Config, running bool) (taskAbilities, error) {
	if running {
		return askSidecar(ctx, filepath.Join(cfg.Data, control.SocketName))
	}
	return trySandbox(ctx, cfg.Weaker)
}

func checkPrograms(ctx context.Context, cfg peerconf.Config, running bool) doctorCheckResult {
	abilities, err := queryAbilities(ctx, cfg, running)
	if err != nil {
		return failedCheck("programs", "check the log of dfsd up",
			"the control plane does not say which it can run: %v", err)
	}
	if native := nativeRuntime(abilities.Runtimes); running && native.Missing != "" && native.Trusted != "" {
		return evaluateTrusted(abilities.Runtimes)
	}
	return evaluateAbilities(abilities, cfg.TaskGroup != "")
}

// checkMemberPrograms is checkPrograms for an ordinary user of root's peer. It has no result without a task group.
func checkMemberPrograms(ctx context.Context, dataDir string) []doctorCheckResult {
	abilities, err := askSidecar(ctx, control.MemberSocket(dataDir))
	switch {
	case errors.Is(err, fault.NotExist), errors.Is(err, fault.Unreachable):
		return nil
	case err != nil:
		return []doctorCheckResult{passedCheck("programs", "unknown; sudo dfsd doctor checks them")}
	}
	return []doctorCheckResult{evaluateAbilities(abilities, true)}
}

// explainMissingTasks is a setup.TaskCheck. It waits for the sidecar, which setup may just have started.
func explainMissingTasks(ctx context.Context, dataDir string, hasTaskGroup bool) string {
	ctx, cancel := context.WithTimeout(ctx, runtimeProbeTimeout)
	defer cancel()
	socket := filepath.Join(dataDir, control.SocketName)
	abilities, err := askSidecar(ctx, socket)
	for err != nil && ctx.Err() == nil {
		clock.Sleep(ctx, sidecarRetryDelay)
		abilities, err = askSidecar(ctx, socket)
	}
	if err != nil {
		return "this machine cannot run tasks now, because its control plane does not answer (dfsd doctor)"
	}

	result := evaluateAbilities(abilities, hasTaskGroup)
	if result.OK {
		return ""
	}
	return fmt.Sprintf("this machine cannot run all tasks: %s; fix: %s", result.Problem, result.Fix)
}

// evaluateAbilities also considers the tasks of a task group, which a weaker sandbox does not accept.
func evaluateAbilities(abilities taskAbilities, hasTaskGroup bool) doctorCheckResult {
	result := evaluateRuntimes(abilities.Runtimes, runtime.GOOS)
	if !hasTaskGroup || !abilities.SandboxIncomplete || runtime.GOOS != "linux" {
		return result
	}

	const (
		problem = "the task group needs the whole sandbox"
		fix     = "let a machine with the whole sandbox join, or complete this one's"
	)
	if result.OK {
		return failedCheck("programs", fix, "%s, but this machine has only a weaker one", problem)
	}

	result.Problem += "; " + problem
	if strings.Contains(result.Fix, "weaker-sandbox") { // that would weaken the isolation, and not help the group
		result.Fix = fix
	}
	return result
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
				programs, status.Missing)
		}
	}
	return passedCheck("programs", "%s", note)
}

// askSidecar asks the sidecar that listens on socket.
func askSidecar(ctx context.Context, socket string) (abilities taskAbilities, err error) {
	ctx, cancel := context.WithTimeout(ctx, runtimeProbeTimeout)
	defer cancel()
	dir, name := filepath.Split(socket)
	client := localrpc.NewClient(localrpc.Options{
		Host:      "plane",
		Server:    "control plane",
		AnswerMax: 1 << 20,
		Dial:      func(ctx context.Context) (net.Conn, error) { return localrpc.Dial(ctx, dir, name) },
	})

	health, _, err := client.Call(ctx, "health", http.MethodGet, "/health", nil)
	if err != nil {
		return abilities, err
	}
	err = json.Unmarshal(health, &abilities)
	return abilities, err
}

func trySandbox(ctx context.Context, weakerSandbox bool) (abilities taskAbilities, err error) {
	ctx, cancel := context.WithTimeout(ctx, runtimeProbeTimeout)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return abilities, err
	}
	args := []string{"runtimes"}
	if weakerSandbox {
		args = append(args, "--weaker-sandbox")
	}

	cmd := exec.CommandContext(ctx, supervisor.SidecarBeside(self), args...)
	cmd.WaitDelay = time.Second // a sandbox that hangs may keep the output open
	out, err := cmd.Output()
	if err != nil {
		return abilities, err
	}
	err = json.Unmarshal(out, &abilities)
	return abilities, err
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
