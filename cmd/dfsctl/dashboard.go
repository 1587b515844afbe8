package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/web/dashboard"
	"dfs/net/addr"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// defaultDashboardAddr is the address of the page, unless its port is in use. The port is fixed so that links can be
// shared.
const defaultDashboardAddr = "127.0.0.1:7421"

func (x *app) dashboardCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "dashboard",
		Short: "show the cluster in a browser",
		Long: `Serve the dashboard until Ctrl-C, and print a single-use link that is valid for ten minutes. Press
Enter for another link.

The dashboard acts with your permissions, can do what you can do on the command line, and shows the command for each
action.

With --listen, other machines can connect, using the link and the printed password. The connection is encrypted: when
the browser asks whether to trust the certificate, compare it with the printed fingerprint.`,
		Args: cobra.NoArgs,
	}

	listen, browse := addPageFlags(c)
	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		if _, err := client.Status(c.Context()); err != nil {
			return locate.HintIfNotRunning(client, err)
		}

		findMountPoint := func() (string, error) {
			mounts, err := x.ListMounts()
			if m, ok := mounttab.WholeDrive(mounts, client.Data()); ok {
				return m.Point, nil
			}
			if err == nil {
				err = dashboard.ErrNoMount
			}
			return "", err
		}

		peers := devPeers(client.Data())
		sample := ""
		if peers != nil {
			sample = devSample(c.Context(), client)
		}

		return x.servePage(c, *listen, *browse,
			dashboard.Options{
				Mount:   findMountPoint,
				Command: x.commandRunner(client.Data()),
				Files: func(ctx context.Context) (dashboard.FileTransfer, error) {
					return x.openDriveFiles(ctx, client)
				},
				Umask:    umask,
				DevPeers: peers,
				Sample:   sample,
				Entered: func(ctx context.Context, from string, ok bool) {
					_ = client.Entered(ctx, from, ok) // the daemon records it, and refuses what it records as a refusal
				},
			})
	})
	return c
}

func (x *app) labCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "lab",
		Short: "run the simulators in a browser",
		Long: `Serve a web page with the textbook simulators until Ctrl-C: schedulers, allocators, paging, the
banker's algorithm, deadlock and communication. It neither needs nor shows a cluster.

You can edit each problem's table and step through it with a slider. Links to problems and quizzes work on any machine
that runs lab.`,
		Args: cobra.NoArgs,
	}

	listen, browse := addPageFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return x.servePage(c, *listen, *browse, dashboard.Options{Command: x.commandRunner("")})
	}
	return c
}

func addPageFlags(c *cobra.Command) (listen *string, browse *bool) {
	listen = c.Flags().String("listen", "",
		"HOST:PORT of the page (default "+defaultDashboardAddr+", or another port if that is taken)")
	return listen, c.Flags().Bool("open", false, "open the link in this machine's browser")
}

// commandRunner returns a function that runs further commands in this process, for the same peer.
func (x *app) commandRunner(dataDir string) dashboard.RunDfsctlFunc {
	return func(ctx context.Context, args []string, in io.Reader, out, errs io.Writer) int {
		c := newRootCmd(&locate.Locator{
			ListMounts:      x.ListMounts,
			RunningDataDirs: x.RunningDataDirs,
			CallerName:      "dashboard",
		})
		c.SetIn(in)
		c.SetOut(out)
		c.SetErr(errs)
		if dataDir != "" {
			args = append([]string{"--data", dataDir}, args...)
		}
		c.SetArgs(args)
		return cli.Main(ctx, c, errs)
	}
}

// servePage serves a page until the context of c ends.
func (x *app) servePage(c *cobra.Command, address string, browse bool, opts dashboard.Options) error {
	listener, err := listenForPage(c, address)
	if err != nil {
		return err
	}
	defer listener.Close()

	listenAddr := listener.Addr().(*net.TCPAddr)
	out := c.OutOrStdout()
	scheme := "http"
	host := listenAddr.String()
	if !listenAddr.IP.IsLoopback() {
		scheme = "https"
		opts.Host, _, _ = net.SplitHostPort(address)
		if listenAddr.IP.IsUnspecified() {
			opts.Host, _ = os.Hostname()
			// few networks know the names of their machines
			host = addr.ForListener(listenAddr.String(), addr.LocalAddrs())[0]
		}

		opts.Password = strings.ToLower(rand.Text()[:12])
		certHost, _, _ := net.SplitHostPort(host)
		certificate, fingerprint, err := dashboard.NewCertificate(certHost)
		if err != nil {
			return err
		}
		opts.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS13}
		fmt.Fprintf(out, "password for other machines: %s\ncertificate: SHA-256 %s\n", opts.Password, fingerprint)
	}

	server := dashboard.New(opts)
	link := func() string {
		if opts.Mount == nil && listenAddr.IP.IsLoopback() {
			return fmt.Sprintf("%s://%s/", scheme, host)
		}
		return fmt.Sprintf("%s://%s%s", scheme, host, server.NewLoginLink())
	}

	firstLink := link()
	fmt.Fprintln(out, firstLink)
	if browse {
		go func() { // xdg-open may return only when the browser ends
			if err := openBrowser(firstLink); err != nil {
				fmt.Fprintf(c.ErrOrStderr(), "no browser opened (%v); open the link yourself\n", err)
			}
		}()
	}

	allowBackgroundReads()
	go func() { // ends with dfsctl
		keys := bufio.NewScanner(c.InOrStdin())
		for keys.Scan() {
			fmt.Fprintln(out, link())
		}
	}()
	return server.Serve(c.Context(), listener)
}

// listenForPage listens on address. If the user gave no address and the default port is in use, it takes another port.
func listenForPage(c *cobra.Command, address string) (net.Listener, error) {
	useDefault := address == ""
	if useDefault {
		address = defaultDashboardAddr
	}
	l, err := net.Listen("tcp", address)
	if useDefault && oserr.Is(err, syscall.EADDRINUSE, syscall.EACCES) { // Windows denies ports that are reserved
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, cli.Hint(fault.WrapKind(cli.SubcommandPath(c), fault.Invalid, err), "%s --listen HOST:PORT",
			c.CommandPath())
	}
	return l, nil
}

func openBrowser(link string) error {
	switch runtime.GOOS {
	case "windows":
		return exec.Command("rundll32", "url.dll,FileProtocolHandler", link).Run()
	case "darwin":
		return exec.Command("open", link).Run()
	}
	return exec.Command("xdg-open", link).Run()
}
