package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/firewall"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// The doctor complains below these limits.
const (
	diskMin   = 1 << 30
	memoryMin = 256 << 20
)

// doctorCheckResult is the result of one check. A Problem comes with a Fix.
type doctorCheckResult struct {
	Name    string `json:"name"`
	OK      bool   `json:"ok"`
	Note    string `json:"note,omitempty"`
	Problem string `json:"problem,omitempty"`
	Fix     string `json:"fix,omitempty"`
}

func passedCheck(name, format string, args ...any) doctorCheckResult {
	return doctorCheckResult{Name: name, OK: true, Note: formatFinding(format, args)}
}

func failedCheck(name, fix, format string, args ...any) doctorCheckResult {
	return doctorCheckResult{Name: name, Problem: formatFinding(format, args), Fix: fix}
}

// formatFinding formats a text that may end with an error.
func formatFinding(format string, args []any) string { return fault.Text(fmt.Errorf(format, args...)) }

func doctorCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "check this machine for problems, and suggest fixes",
		Long: `Check what a peer needs on this machine: FUSE, free ports, disk space, memory, the clock and the
task sandbox. Pass the same flags as to "dfsd up".

The command also finds stale mounts of earlier peers. If the peer is running, it compares the time, user and group
names, UIDs and GIDs with the other peers. It changes nothing, and exits with code 6 if it finds a problem.`,
		Args: cobra.NoArgs,
	}

	peerconf.AddFlags(c.Flags())
	asJSON := c.Flags().Bool("json", false, "print JSON")

	c.RunE = func(c *cobra.Command, _ []string) error {
		results, err := diagnose(c)
		if err != nil {
			return err
		}

		problems := 0
		for _, result := range results {
			if !result.OK {
				problems++
			}
		}

		out := c.OutOrStdout()
		if *asJSON {
			if err := json.NewEncoder(out).Encode(map[string]any{
				"schema":   1,
				"problems": problems,
				"checks":   results,
			}); err != nil {
				return err
			}
		} else {
			printFindings(out, results, problems)
		}

		if problems > 0 {
			return cli.SilentExitCode(cli.Degraded)
		}
		return nil
	}
	return c
}

// diagnose runs the checks for the peer that the command line means. Without settings, that may be the machine's
// service, whose ports an ordinary user must not be told to free.
func diagnose(c *cobra.Command) ([]doctorCheckResult, error) {
	resolve := peerconf.ExistingData
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "json" {
			resolve = peerconf.ResolveData
		}
	})
	dataDir, err := resolve(c.Flags(), os.LookupEnv)
	if err != nil {
		return nil, err
	}

	if dataDir == peerconf.MachineServiceData() && os.Geteuid() > 0 { // -1 on Windows
		return examineService(c.Context(), dataDir), nil
	}

	// The settings cannot be read from a failed disk, and all other findings would only follow from it.
	if err := peerconf.CheckDisk(dataDir); err != nil {
		return []doctorCheckResult{failedCheck("data", fault.NextStep(err), "%v", fault.WithoutAdvice(err))}, nil
	}

	cfg, _, err := peerconf.Resolve(dataDir, c.Flags(), os.LookupEnv)
	if err != nil {
		return nil, err
	}
	return examinePeer(c.Context(), cfg), nil
}

// examineService runs the checks of the machine's service for which an ordinary user has the rights.
func examineService(ctx context.Context, dataDir string) []doctorCheckResult {
	results := []doctorCheckResult{passedCheck("data",
		"%s belongs to the machine's service; sudo dfsd doctor checks more",
		dataDir),
		checkMemory(), checkClock(), checkMounts(dataDir)}
	if _, err := os.Stat(admin.PublicSocket(dataDir)); err != nil {
		return append(results, failedCheck("peer", peerconf.StartCommand(dataDir),
			"the machine's service does not run"))
	}
	results = append(results, examineRunningPeer(ctx, dataDir)...)
	return append(results, checkMemberPrograms(ctx, dataDir)...)
}

// examineRunningPeer runs the checks that ask the daemon.
func examineRunningPeer(ctx context.Context, dataDir string) []doctorCheckResult {
	return []doctorCheckResult{checkPeer(ctx, dataDir), checkBeacons(ctx, dataDir), checkLogins(ctx, dataDir),
		checkPeerClocks(ctx, dataDir)}
}

func printFindings(out io.Writer, results []doctorCheckResult, problems int) {
	switch problems {
	case 0:
		fmt.Fprintln(out, "no problem found")
	case 1:
		fmt.Fprintln(out, "1 problem")
	default:
		fmt.Fprintf(out, "%d problems\n", problems)
	}
	for _, result := range results {
		if result.OK {
			fmt.Fprintf(out, "  ok       %-8s %s\n", result.Name, cli.PrintableText(result.Note))
		} else {
			fmt.Fprintf(out, "  PROBLEM  %-8s %s\n           %-8s fix: %s\n", result.Name,
				cli.PrintableText(result.Problem), "",
				cli.PrintableText(result.Fix))
		}
	}
}

// examinePeer runs all checks. It leaves nothing changed.
func examinePeer(ctx context.Context, cfg peerconf.Config) []doctorCheckResult {
	running := pidlock.Holder(filepath.Join(cfg.Data, peerdir.ServeLock)) != 0
	results := []doctorCheckResult{checkData(cfg.Data), checkFreeSpace(cfg.Data), checkMemory(),
		checkOpenFileLimit(cfg),
		checkClock()}
	results = append(results, checkDisks(ctx, cfg, running)...)
	results = append(results, checkSystem(cfg)...)
	if !cfg.NoMount {
		results = append(results, checkFUSE(), checkMounts(cfg.Data), checkRestic(ctx, cfg.Data))
	}
	if cfg.Plane != "off" {
		results = append(results, checkPrograms(ctx, cfg, running))
	}
	if cfg.Plane != "off" && running {
		results = append(results, checkGPUs(ctx, cfg)...)
	}

	if !running && cfg.Mount != "" {
		if err := peerconf.CheckMount(cfg.Data, cfg.Mount, peerdir.HasIdentity(cfg.Data)); err != nil {
			results = append(results, failedCheck("mount", fault.NextStep(err), "%v", fault.WithoutAdvice(err)))
		} else {
			results = append(results, checkMountPoint(cfg.Mount))
		}
	}

	// A running peer holds its own ports, so only those of a stopped peer are tried.
	if running {
		return append(results, examineRunningPeer(ctx, cfg.Data)...)
	}

	results = append(results, checkPort(ctx, "listen", cfg.Listen, true))
	if cfg.HTTP != "off" {
		results = append(results, checkPort(ctx, "http", cfg.HTTP, false))
	}
	if cfg.Plane != "off" {
		results = append(results, checkPort(ctx, "plane", cfg.Plane, false))
	}
	return results
}

// checkPeer asks the running daemon.
func checkPeer(ctx context.Context, dataDir string) doctorCheckResult {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client := admin.NewClient(dataDir)
	status, err := client.Status(ctx)
	unreadyText := "it does not serve"
	if status.Self.ReadsLastState {
		unreadyText = "it can only read"
	}

	switch {
	case err != nil:
		return failedCheck("peer", "check its log; or stop it, then dfsd up", "it runs and does not answer: %v", err)
	case status.Self.Unmounted:
		return failedCheck("peer", peerdir.RemountHint(dataDir), "somebody has unmounted its drive")
	case status.Self.Advice != "":
		next := "start the machines that it waits for; " + status.Self.Advice
		if status.Self.Next != "" {
			next += "; if they are lost for good: " + status.Self.Next
		}
		return failedCheck("peer", next, "%s: %s", unreadyText, status.Self.Reason)
	case !status.Self.Ready:
		return failedCheck("peer", cmp.Or(status.Self.Next,
			"start the machines that it waits for; it serves once they answer"),
			"%s: %s", unreadyText, status.Self.Reason)
	case slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool { return p.DiskTrouble != "" }):
		return failedCheck("peer", "dfsctl disk list", "the cluster is %s: %s", status.Cluster.Health,
			status.Cluster.Reason)
	case status.Cluster.Health != admin.Healthy:
		next := "start the machines that are missing, or dfsctl peer remove those that are gone for good"
		if slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool { return p.State == "draining" }) {
			next += "; if a drain cannot finish, add a peer, or dfsctl peer undrain"
		}
		if unmet := client.UnmetLayoutsOf(ctx, status); unmet != nil {
			advice := cli.UnmetAdvice(unmet, status.Self.Mount)
			if slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool {
				return p.State != cluster.Alive.String() && !p.Optional()
			}) {
				advice = next + "; " + advice
			}
			next = advice
		}
		return failedCheck("peer", next, "the cluster is %s: %s", status.Cluster.Health, status.Cluster.Reason)
	}
	return passedCheck("peer", "%s of cluster %s runs", status.Self.Name, status.Cluster.Name)
}

// checkPeerClocks asks the running daemon whether the clocks of the peers agree.
func checkPeerClocks(ctx context.Context, dataDir string) doctorCheckResult {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	st, err := admin.NewClient(dataDir).Status(ctx)
	switch {
	case err != nil:
		return passedCheck("time", "unknown: %v", err)
	case st.Cluster.ClockProblem != "":
		return failedCheck("time",
			"correct the clock that is wrong, and keep it synchronized (on Linux: timedatectl set-ntp true)",
			"%s", st.Cluster.ClockProblem)
	}
	return passedCheck("time", "no peer's clock is known to differ by over a minute")
}

// checkBeacons asks the daemon that runs here whether its beacons arrive.
func checkBeacons(ctx context.Context, dataDir string) doctorCheckResult {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	nearby, err := admin.NewClient(dataDir).Nearby(ctx)
	switch {
	case err != nil:
		return passedCheck("nearby", "unknown: %v", err)
	case nearby.Problem != "":
		return failedCheck("nearby", "stop the program that uses UDP port 9050, or dfsd config set no-beacon true",
			"no beacons: %s", nearby.Problem)
	case nearby.Off:
		return passedCheck("nearby", "this peer uses no beacons")
	case nearby.Sent >= 6 && nearby.Received == 0: // its own come back, unless something drops them
		fix := "open UDP port 9050 in the firewall"
		if open := firewall.OpenPortsCommand("9050/udp"); open != "" {
			fix += ": " + open
		}
		return failedCheck("nearby", fix,
			"%d beacons were sent and none came back: machines nearby do not find each other by themselves",
			nearby.Sent)
	}
	return passedCheck("nearby", "%d other peers heard", len(nearby.Peers))
}

// checkData checks the data directory, or the place where it would be made.
func checkData(dataDir string) doctorCheckResult {
	err := peerconf.CheckData(dataDir)
	if err == nil {
		err = probeFileSystem(peerconf.NearestExisting(dataDir))
	}
	if err != nil {
		return failedCheck("data", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}

	info, err := os.Stat(dataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return passedCheck("data", "%s will be created", dataDir)
	case err != nil:
		return failedCheck("data", "choose another --data", "%v", err)
	case isOpenToOthers(info):
		return failedCheck("data", "chmod 700 "+dataDir, "%s is open to other users (mode %04o)", dataDir,
			info.Mode().Perm())
	}
	return passedCheck("data", "%s", dataDir)
}

func checkFreeSpace(dataDir string) doctorCheckResult {
	dir := peerconf.NearestExisting(dataDir)
	free, err := datadir.FreeSpace(dir)
	switch {
	case errors.Is(err, fault.Unsupported):
		return passedCheck("disk", "%s", dir)
	case err != nil:
		return failedCheck("disk", "choose another --data", "%v", err)
	case free < diskMin:
		return failedCheck("disk", "free some space, or choose another --data", "%s free at %s",
			cluster.FormatBytes(free), dir)
	}
	return passedCheck("disk", "%s free at %s", cluster.FormatBytes(free), dir)
}

// checkPort tries to listen as the peer would.
func checkPort(ctx context.Context, name, addr string, udp bool) doctorCheckResult {
	fix := fmt.Sprintf("stop the program that uses it, or dfsd up --%s HOST:0", name)
	if udp {
		port, err := peer.OpenListeners(peer.SystemNetwork{}, addr)
		if err != nil {
			return failedCheck(name, fix, "%v", fault.WithoutAdvice(err))
		}
		port.Close()
		return passedCheck(name, "%s is free (TCP and UDP; a firewall must let both in)", addr)
	}

	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return failedCheck(name, fix, "%v", err)
	}
	l.Close()
	return passedCheck(name, "%s is free", addr)
}
