package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
)

// printUsage says how to use the peers that have started. With withSample, it stores the sample on them.
func (d *devCluster) printUsage(ctx context.Context, peerCount int, startTime time.Time, withSample bool) {
	d.mu.Lock()
	started := slices.Sorted(maps.Keys(d.exitedByPeer))
	d.mu.Unlock()
	firstPeer := started[0]

	var waitErr error
	if len(started) == peerCount {
		waitErr = runStep(ctx, "the wait for health", devHealthyTimeout, func(ctx context.Context) error {
			return admin.NewClient(d.dataDir(firstPeer)).Wait(ctx, admin.WaitHealthy, "", devHealthyTimeout)
		})
	}

	status, err := d.peerStatus(ctx, firstPeer)
	if err != nil {
		return
	}
	fmt.Fprintf(d.out, "cluster %s: %s, %s after %.1f s\n", status.Cluster.Name, cli.Count(len(status.Peers), "peer"),
		status.Cluster.Health, time.Since(startTime).Seconds())
	if waitErr != nil && status.Cluster.Reason != "" {
		fmt.Fprintf(d.out, "note: %s\n", status.Cluster.Reason)
	}

	sidecarCtx, cancel := context.WithTimeout(ctx, devPlaneTimeout) // they start after the daemons
	defer cancel()
	for i := 1; i <= peerCount; i++ {
		st, err := d.peerStatus(ctx, i)
		if err != nil {
			continue
		}
		line := fmt.Sprintf("  peer %d   %s", i, d.mountText(i, st.Self))
		if st.Self.HTTP != "" {
			line += "   status page http://" + st.Self.HTTP + "/"
		}
		if addr := d.awaitPlaneAddr(sidecarCtx, i); addr != "" {
			line += "   JSON protocol " + addr
		}
		fmt.Fprintln(d.out, line)
	}

	if withSample {
		d.announceSample(ctx, firstPeer, peerCount, status)
	}
	if d.trust != nil {
		d.printTrustNote(ctx)
	} else {
		d.printSandboxNote(ctx, firstPeer, peerCount)
	}
	if status.Self.Mount == "" {
		d.announceFileCommands(firstPeer)
	}

	fmt.Fprintf(d.out, "Ask it with: %s status --data %s\n", d.commandName("dfsctl"), d.displayDataDir(firstPeer))
	d.announceDashboard(ctx, firstPeer)
	effect := "stops"
	if d.usesMounts {
		effect = "unmounts and stops"
	}
	fmt.Fprintf(d.out, "Ctrl-C %s everything. A killed peer starts again with: %s up --data %s\n", effect,
		d.commandName("dfsd"), d.displayDataDir(started[min(1, len(started)-1)]))
}

// peerStatus returns the status of peer i. It reports a peer that hangs; watchPeers reports those that have ended.
func (d *devCluster) peerStatus(ctx context.Context, i int) (admin.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, devStepTimeout)
	defer cancel()
	st, err := admin.NewClient(d.dataDir(i)).Status(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		fmt.Fprintf(d.out, "note: peer %d did not answer within %s; see %s\n", i, devStepTimeout, d.logPath(i))
	}
	return st, err
}

// mountText says where peer i has mounted the drive, by its own report.
func (d *devCluster) mountText(i int, self admin.SelfStatus) string {
	switch {
	case self.Mount == "" || self.Unmounted:
		return "(no mount)"
	case !self.Ready:
		return "(does not serve yet)"
	case self.Mount == peerconf.ResolveMountPoint(d.mountDir(i)):
		return d.displayMountDir(i)
	}
	return self.Mount
}

// announceFileCommands shows how to use peer i without a mount. The example is its log, a file that certainly exists.
// With --force the commands also work after the next start.
func (d *devCluster) announceFileCommands(i int) {
	log := filepath.Join(d.displayDir, strconv.Itoa(i), "log")
	ctl := d.commandName("dfsctl")
	dataDir := d.displayDataDir(i)
	fmt.Fprintf(d.out, "Store a file: %s file put --force %s /example.log --data %s\n", ctl, cli.ShellQuote(log),
		dataDir)
	fmt.Fprintf(d.out, "List the files: %s file list / --data %s\n", ctl, dataDir)
	fmt.Fprintf(d.out, "Read it back: %s file get --force /example.log %s --data %s\n", ctl,
		cli.ShellQuote(filepath.Join(d.displayDir, "example.log")), dataDir)
}

// printSandboxNote says so if peer i of n cannot run commands.
func (d *devCluster) printSandboxNote(ctx context.Context, i, n int) {
	abilities, err := queryAbilities(ctx, peerconf.Config{Data: d.dataDir(i)}, true)
	if err != nil { // on a busy machine the sidecar may not listen yet
		cfg, _, _ := peerconf.Resolve(d.dataDir(i), pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
		abilities, err = queryAbilities(ctx, cfg, false)
	}

	nativeStatus := nativeRuntime(abilities.Runtimes)
	if err != nil || nativeStatus.Missing == "" {
		return
	}
	fmt.Fprintf(d.out, "note: \"dfsctl run -- COMMAND\" ends with 126 here: %s\n", nativeStatus.Missing)

	flag := "--trust-own-tasks"
	if abilities, err = queryAbilities(ctx, peerconf.Config{Weaker: true}, false); err == nil &&
		nativeRuntime(abilities.Runtimes).Missing == "" {
		flag = "--weaker-sandbox"
	} else if runtime.GOOS != "linux" {
		return
	}

	restartCommand := fmt.Sprintf("%s dev --peers %d --dir %s", d.commandName("dfsd"), n, cli.ShellQuote(d.displayDir))
	if d.noMountFlag {
		restartCommand += " --no-mount"
	}
	fmt.Fprintf(d.out, "To run commands with less isolation, start again with: %s %s\n", restartCommand, flag)
}

// printTrustNote says which part of the sandbox the user's tasks lack, if any.
func (d *devCluster) printTrustNote(ctx context.Context) {
	abilities, err := queryAbilities(ctx, peerconf.Config{}, false)
	if isolation := nativeRuntime(abilities.Runtimes).Trusted; err == nil && isolation != "" {
		fmt.Fprintf(d.out, "note: your own tasks run %s\n", isolation)
	}
}

// nativeRuntime returns the status of the runtime that runs commands.
func nativeRuntime(runtimes []taskRuntimeAvailability) taskRuntimeAvailability {
	for _, status := range runtimes {
		if status.Runtime == "native" {
			return status
		}
	}
	return taskRuntimeAvailability{}
}

// awaitPlaneAddr returns the address of peer i's sidecar, or "" if there is none when ctx ends.
func (d *devCluster) awaitPlaneAddr(ctx context.Context, i int) string {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		st, err := admin.NewClient(d.dataDir(i)).Status(ctx)
		if err == nil && st.Self.Plane != "" {
			return st.Self.Plane
		}
		if !clock.Await(ctx, tick.C) {
			return ""
		}
	}
}

// siblingProgram returns the path of another program of dfs.
func (d *devCluster) siblingProgram(program string) string {
	return filepath.Join(filepath.Dir(d.executable), program+filepath.Ext(d.executable))
}

// commandName returns how to call a program that lies beside this one: by its name if the shell finds it there, else by
// its path.
func (d *devCluster) commandName(program string) string {
	programPath := d.siblingProgram(program)
	if found, err := exec.LookPath(program); err == nil {
		if a, aerr := os.Stat(found); aerr == nil {
			if b, berr := os.Stat(programPath); berr == nil && os.SameFile(a, b) {
				return program
			}
		}
	}

	if dir, err := os.Getwd(); err == nil {
		if relPath, err := filepath.Rel(dir, programPath); err == nil && !strings.HasPrefix(relPath, "..") {
			programPath = "." + string(filepath.Separator) + relPath
		}
	}
	return cli.ShellQuote(programPath)
}

// displayDataDir returns the data directory of peer i for a command line.
func (d *devCluster) displayDataDir(i int) string {
	return cli.ShellQuote(filepath.Join(d.displayDir, strconv.Itoa(i), "data"))
}

func (d *devCluster) displayMountDir(i int) string {
	return filepath.Join(d.displayDir, strconv.Itoa(i), "mnt")
}
