package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/clock"
	"dfs/net/fault"
)

// serviceName is the name of the service, and of the rules of the firewall.
const serviceName = peerconf.ServiceName

const (
	serviceLog          = peerconf.ServiceLog // a service has no terminal
	serviceLogMax       = 10 << 20            // bytes after which it begins anew; the one before is kept
	serviceStartTimeout = time.Minute         // how long a start may take
	serviceStopTimeout  = 30 * time.Second
)

// runAsService runs "dfsd up" for the service manager of Windows, if that has started this process.
func runAsService(ctx context.Context) (code int, isService bool) {
	if is, err := svc.IsWindowsService(); err != nil || !is {
		return 0, false
	}
	s := &windowsService{ctx: ctx}
	if err := svc.Run(serviceName, s); err != nil {
		return cli.Failed, true
	}
	return s.exitCode, true
}

// windowsService is what the manager calls.
type windowsService struct {
	ctx      context.Context
	exitCode int
}

// Execute runs the command line of this process until the manager says stop.
func (s *windowsService) Execute(
	_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status,
) (bool, uint32) {
	status <- svc.Status{State: svc.StartPending}

	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	ended := make(chan int, 1)
	go func() {
		log := openServiceLog(os.Args)
		defer log.Close()
		// also for the processes that it starts
		os.Stdout = log
		os.Stderr = log
		c := rootCommand()
		c.SetOut(log)
		c.SetErr(log)
		ended <- cli.Main(ctx, c, log)
	}()

	const accepts = svc.AcceptStop | svc.AcceptShutdown
	status <- svc.Status{State: svc.Running, Accepts: accepts}
	for {
		select {
		case s.exitCode = <-ended:
			return s.exitCode != 0, uint32(s.exitCode) // the manager starts it again
		case r := <-requests:
			switch r.Cmd {
			case svc.Interrogate:
				status <- r.CurrentStatus
			case svc.Stop, svc.Shutdown:
				status <- svc.Status{State: svc.StopPending, WaitHint: uint32(serviceStopTimeout.Milliseconds())}
				stop()
				s.exitCode = <-ended
				return false, 0
			}
		}
	}
}

// openServiceLog opens the log in the directory that follows --data. Without it, nothing is logged.
func openServiceLog(args []string) *os.File {
	for i, a := range args {
		if a != "--data" || i+1 == len(args) {
			continue
		}
		name := filepath.Join(args[i+1], serviceLog)
		if info, err := os.Stat(name); err == nil && info.Size() > serviceLogMax {
			_ = os.Rename(name, name+".old") // if that fails, the log only grows
		}
		if f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
			return f
		}
	}
	devNull, _ := os.OpenFile(os.DevNull, os.O_WRONLY, 0) // always there
	return devNull
}

// withService opens the service and calls fn with it. Without rights the error says what is needed.
func withService(c *cobra.Command, fn func(m *mgr.Mgr, s *mgr.Service) error) error {
	m, err := mgr.Connect()
	if err != nil {
		return withAdminHint(c, err)
	}
	defer m.Disconnect()
	s, err := m.OpenService(serviceName)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return fn(m, nil)
	} else if err != nil {
		return withAdminHint(c, err)
	}
	defer s.Close()
	return fn(m, s)
}

func withAdminHint(c *cobra.Command, err error) error {
	if !errors.Is(err, os.ErrPermission) {
		return fault.WrapKind("service", fault.Other, err)
	}
	return cli.Hint(fault.WrapKind("service", fault.Permission, err),
		"%s, in a terminal that was opened as administrator", c.CommandPath())
}

func installService(c *cobra.Command, token string) error {
	dataDir, err := serviceDataDir(c)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return fault.WrapKind("service", fault.Other, err)
	}

	return withService(c, func(m *mgr.Mgr, s *mgr.Service) error {
		wasRunning := false
		if s != nil {
			_, ended := serviceExitCode(s)
			wasRunning = !ended
			if err := stopService(s); err != nil {
				return err
			}
		}

		undo, err := prepareService(c, dataDir, token, "")
		if err != nil {
			if wasRunning {
				_ = s.Start() // as it was; the first error says more
			}
			return err
		}

		var logOffset int64
		if info, err := os.Stat(filepath.Join(dataDir, serviceLog)); err == nil {
			logOffset = info.Size()
		}

		command := []string{self, "up", "--data", dataDir}
		cfg := mgr.Config{
			DisplayName:      "dfs",
			StartType:        mgr.StartAutomatic,
			DelayedAutoStart: true,
			Description:      "Joins the disks of several machines into one drive.",
		}
		if s == nil {
			var err error
			if s, err = m.CreateService(serviceName, self, cfg, command[1:]...); err != nil {
				return withAdminHint(c, err)
			}
			defer s.Close()
		} else {
			cfg, err := s.Config()
			if err == nil {
				cfg.BinaryPathName = windows.ComposeCommandLine(command)
				err = s.UpdateConfig(cfg)
			}
			if err != nil {
				return fault.WrapKind("service", fault.Other, err)
			}
		}

		_ = changeFirewallRule("delete") // the rules of an earlier install, if there are any
		recovery := []mgr.RecoveryAction{{Type: mgr.ServiceRestart, Delay: 5 * time.Second}}
		if err := errors.Join(
			s.SetRecoveryActions(recovery, 3600),
			s.SetRecoveryActionsOnNonCrashFailures(true), // otherwise an exit code is no reason for a restart
			changeFirewallRule("add", "dir=in", "action=allow", "program="+self, "profile=private,domain"),
			// Windows 11 calls every new network public, also that of a home.
			changeFirewallRule("add", "dir=in", "action=allow", "program="+self, "profile=public",
				"remoteip=localsubnet"),
			s.Start(),
		); err != nil {
			return cli.Hint(fault.WrapKind("service", fault.Other, err), "look into %s",
				filepath.Join(dataDir, serviceLog))
		}

		refused, err := awaitService(c, s, dataDir, logOffset)
		switch {
		case err == nil:
			printRights(c, dataDir)
		case refused && undo():
			_ = s.Start() // with the earlier flags; fails if the manager was faster
		case refused && !peerdir.HasIdentity(dataDir):
			_ = errors.Join(s.Delete(), changeFirewallRule("delete")) // the first error says more
		default:
			fmt.Fprintln(c.ErrOrStderr(), "the service is installed and tries again until dfsd service remove")
		}
		return err
	})
}

// printRights says whose rights the drive of the service has.
func printRights(c *cobra.Command, dataDir string) {
	noEnvironment := func(string) (string, bool) { return "", false } // the service does not get this terminal's
	cfg, _, err := peerconf.Resolve(dataDir, c.Flags(), noEnvironment)
	if rights := cfg.RightsOnWindows(); err == nil && rights != "" {
		fmt.Fprintln(c.OutOrStdout(), rights)
	}
}

// serviceDataDir returns the data directory of the service: the machine's, unless one is named.
func serviceDataDir(c *cobra.Command) (string, error) {
	if programData := os.Getenv("ProgramData"); programData != "" && !c.Flags().Changed("data") &&
		os.Getenv("DFS_DATA") == "" {
		return filepath.Join(programData, "dfs"), nil
	}
	return peerconf.ResolveData(c.Flags(), os.LookupEnv)
}

// awaitService returns when the peer answers, or when the service has ended. The log of this start begins at offset.
// refused means that the same flags and token would fail again.
func awaitService(c *cobra.Command, s *mgr.Service, dataDir string, offset int64) (refused bool, err error) {
	ctx, cancel := context.WithTimeout(c.Context(), serviceStartTimeout)
	defer cancel()
	client := admin.NewClient(dataDir)
	log := filepath.Join(dataDir, serviceLog)
	for {
		st, err := client.Status(ctx)
		if err == nil {
			fmt.Fprintf(c.OutOrStdout(), "%s runs as a service of cluster %s, with its data in %s\n", st.Self.Name,
				st.Cluster.Name, dataDir)
			return false, nil
		}
		if code, ended := serviceExitCode(s); ended || !clock.Sleep(ctx, 200*time.Millisecond) {
			refused = code == cli.Usage || code == cli.Refused || code == cli.Conflict
			text, _ := os.ReadFile(log)     // without it the reason is unknown
			if offset <= int64(len(text)) { // otherwise the log has begun anew
				text = text[offset:]
			}
			return refused, cmp.Or(peerconf.LastError("dfsd", string(text)), cli.Hint(err, "look into %s", log))
		}
	}
}

// serviceExitCode returns the exit code of a service that has ended.
func serviceExitCode(s *mgr.Service) (code int, ended bool) {
	st, err := s.Query()
	if err != nil || st.State != svc.Stopped {
		return 0, false
	}
	return int(st.ServiceSpecificExitCode), true
}

// changeFirewallRule changes the rules that let other machines reach dfsd.
func changeFirewallRule(verb string, rule ...string) error {
	args := append([]string{"advfirewall", "firewall", verb, "rule", "name=" + serviceName}, rule...)
	out, err := exec.Command("netsh", args...).CombinedOutput()
	if err != nil {
		return fault.New("firewall", fault.Other, "%s", out)
	}
	return nil
}

// stopService tells the service to stop and waits until it has.
func stopService(s *mgr.Service) error {
	st, err := s.Query()
	if err == nil && st.State != svc.Stopped {
		st, err = s.Control(svc.Stop)
	}
	for end := time.Now().Add(serviceStopTimeout); err == nil && st.State != svc.Stopped; st, err = s.Query() {
		if time.Now().After(end) {
			return fault.New("service", fault.Timeout, "it has not stopped within %v", serviceStopTimeout)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fault.WrapKind("service", fault.Other, err)
}

func removeService(c *cobra.Command) error {
	return withService(c, func(_ *mgr.Mgr, s *mgr.Service) error {
		if s == nil {
			return cli.Hint(fault.New("service", fault.NotExist, "it is not installed"),
				"dfsd service install --mount X:")
		}
		if err := stopService(s); err != nil {
			return err
		}
		if err := errors.Join(s.Delete(), changeFirewallRule("delete")); err != nil {
			return fault.WrapKind("service", fault.Other, err)
		}
		fmt.Fprintln(c.OutOrStdout(),
			"the service is stopped and does not start again; the peer's data and its membership stay")
		return nil
	})
}

func serviceStatus(c *cobra.Command, asJSON bool) error {
	return withService(c, func(_ *mgr.Mgr, s *mgr.Service) error {
		state := "not installed"
		startsAtBoot := false
		if s != nil {
			st, err := s.Query()
			if err != nil {
				return fault.WrapKind("service", fault.Other, err)
			}
			cfg, err := s.Config()
			if err != nil {
				return fault.WrapKind("service", fault.Other, err)
			}
			startsAtBoot = cfg.StartType == mgr.StartAutomatic
			state = map[svc.State]string{
				svc.Running:      "active",
				svc.StartPending: "activating",
				svc.StopPending:  "deactivating",
			}[st.State]
			state = cmp.Or(state, "inactive")
		}

		if asJSON {
			if err := json.NewEncoder(c.OutOrStdout()).Encode(map[string]any{
				"schema":         1,
				"installed":      s != nil,
				"state":          state,
				"starts_at_boot": startsAtBoot,
				"unit":           serviceName,
			}); err != nil {
				return err
			}
		} else {
			fmt.Fprintln(c.OutOrStdout(), state)
		}

		switch {
		case s == nil:
			return cli.SilentExitCode(cli.NotFound)
		case state != "active":
			return cli.SilentExitCode(cli.Degraded)
		}
		return nil
	})
}
