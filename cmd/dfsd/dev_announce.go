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
	"dfs/cmd/internal/peerconf"
	"dfs/net/clock"
)

// announce says how to use the n peers that have started. With withSample, it stores the sample on them.
func (d *devCluster) announce(ctx context.Context, n int, started time.Time, withSample bool) {
	d.mu.Lock()
	one := slices.Min(slices.Collect(maps.Keys(d.ended)))
	all := len(d.ended) == n
	d.mu.Unlock()

	var werr error
	if all {
		werr = runStep(ctx, "the wait for health", devHealthy, func(ctx context.Context) error {
			return admin.NewClient(d.data(one)).Wait(ctx, admin.WaitHealthy, "", devHealthy)
		})
	}

	st, err := d.askStatus(ctx, one)
	if err != nil {
		return
	}
	fmt.Fprintf(d.out, "cluster %s: %s, %s after %.1f s\n", st.Cluster.Name, cli.Count(len(st.Peers), "peer"),
		st.Cluster.Health,
		time.Since(started).Seconds())
	if werr != nil && st.Cluster.Reason != "" {
		fmt.Fprintf(d.out, "note: %s\n", st.Cluster.Reason)
	}

	sidecars, cancel := context.WithTimeout(ctx, devPlane) // they start after the daemons
	defer cancel()
	for i := 1; i <= n; i++ {
		st, err := d.askStatus(ctx, i)
		if err != nil {
			continue
		}
		line := fmt.Sprintf("  peer %d   %s", i, d.mountText(i, st.Self))
		if st.Self.HTTP != "" {
			line += "   status page http://" + st.Self.HTTP + "/"
		}
		if at := d.plane(sidecars, i); at != "" {
			line += "   JSON protocol " + at
		}
		fmt.Fprintln(d.out, line)
	}

	if withSample {
		d.announceSample(ctx, one, n, st)
	}
	if d.trust != nil {
		d.noteTrust(ctx)
	} else {
		d.noteSandbox(ctx, one, n)
	}
	if st.Self.Mount == "" {
		d.announceFileCommands(one)
	}

	fmt.Fprintf(d.out, "Ask it with: %s status --data %s\n", d.typed("dfsctl"), d.shownData(one))
	d.announceDashboard(ctx, one)
	ends := "stops"
	if d.mounts {
		ends = "unmounts and stops"
	}
	fmt.Fprintf(d.out, "Ctrl-C %s everything. A killed peer starts again with: %s up --data %s\n", ends,
		d.typed("dfsd"), d.shownData(min(2, n)))
}

// askStatus returns the status of peer i. It reports a peer that hangs; watch reports those that have ended.
func (d *devCluster) askStatus(ctx context.Context, i int) (admin.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, devStep)
	defer cancel()
	st, err := admin.NewClient(d.data(i)).Status(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		fmt.Fprintf(d.out, "note: peer %d did not answer within %s; see %s\n", i, devStep, d.log(i))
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
	case self.Mount == peerconf.RealMount(d.mnt(i)):
		return d.shownMnt(i)
	}
	return self.Mount
}

// announceFileCommands shows how to use peer i without a mount. The example is its log, a file that certainly exists.
// With --force the commands also work after the next start.
func (d *devCluster) announceFileCommands(i int) {
	log := filepath.Join(d.shown, strconv.Itoa(i), "log")
	ctl := d.typed("dfsctl")
	data := d.shownData(i)
	fmt.Fprintf(d.out, "Store a file: %s file put --force %s /example.log --data %s\n", ctl, cli.Quoted(log), data)
	fmt.Fprintf(d.out, "List the files: %s file list / --data %s\n", ctl, data)
	fmt.Fprintf(d.out, "Read it back: %s file get --force /example.log %s --data %s\n", ctl,
		cli.Quoted(filepath.Join(d.shown, "example.log")), data)
}

// noteSandbox says so if peer i of n cannot run commands.
func (d *devCluster) noteSandbox(ctx context.Context, i, n int) {
	all, err := abilities(ctx, peerconf.Config{Data: d.data(i)}, true)
	if err != nil { // on a busy machine the sidecar may not listen yet
		cfg, _, _ := peerconf.Resolve(d.data(i), pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
		all, err = abilities(ctx, cfg, false)
	}

	lack := ofCommands(all)
	if err != nil || lack.Missing == "" {
		return
	}
	fmt.Fprintf(d.out, "note: \"dfsctl run -- COMMAND\" ends with 126 here: %s\n", lack.Missing)

	flag := "--trust-own-tasks"
	if all, err = abilities(ctx, peerconf.Config{Weaker: true}, false); err == nil && ofCommands(all).Missing == "" {
		flag = "--weaker-sandbox"
	} else if runtime.GOOS != "linux" {
		return
	}

	again := fmt.Sprintf("%s dev --peers %d --dir %s", d.typed("dfsd"), n, cli.Quoted(d.shown))
	if d.noMount {
		again += " --no-mount"
	}
	fmt.Fprintf(d.out, "To run commands with less isolation, start again with: %s %s\n", again, flag)
}

// noteTrust says which part of the sandbox the user's tasks lack, if any.
func (d *devCluster) noteTrust(ctx context.Context) {
	all, err := abilities(ctx, peerconf.Config{}, false)
	if how := ofCommands(all).Trusted; err == nil && how != "" {
		fmt.Fprintf(d.out, "note: your own tasks run %s\n", how)
	}
}

// ofCommands returns the ability to run commands.
func ofCommands(all []runtimeStatus) runtimeStatus {
	for _, a := range all {
		if a.Runtime == "native" {
			return a
		}
	}
	return runtimeStatus{}
}

// plane returns the address of peer i's sidecar, or "" if there is none when ctx ends.
func (d *devCluster) plane(ctx context.Context, i int) string {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		st, err := admin.NewClient(d.data(i)).Status(ctx)
		if err == nil && st.Self.Plane != "" {
			return st.Self.Plane
		}
		if !clock.Await(ctx, tick.C) {
			return ""
		}
	}
}

// beside returns the path of another program of dfs.
func (d *devCluster) beside(program string) string {
	return filepath.Join(filepath.Dir(d.self), program+filepath.Ext(d.self))
}

// typed returns how to call a program that lies beside this one: by its name if the shell finds it there, else by its
// path.
func (d *devCluster) typed(program string) string {
	beside := d.beside(program)
	if found, err := exec.LookPath(program); err == nil {
		if a, aerr := os.Stat(found); aerr == nil {
			if b, berr := os.Stat(beside); berr == nil && os.SameFile(a, b) {
				return program
			}
		}
	}

	if dir, err := os.Getwd(); err == nil {
		if near, err := filepath.Rel(dir, beside); err == nil && !strings.HasPrefix(near, "..") {
			beside = "." + string(filepath.Separator) + near
		}
	}
	return cli.Quoted(beside)
}

// shownData returns the data directory of peer i for a command line.
func (d *devCluster) shownData(i int) string {
	return cli.Quoted(filepath.Join(d.shown, strconv.Itoa(i), "data"))
}

func (d *devCluster) shownMnt(i int) string { return filepath.Join(d.shown, strconv.Itoa(i), "mnt") }
