package servecmd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/firewall"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/cmd/internal/host/systemd"
	"dfs/cmd/internal/web/webdav"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/addr"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const webdavPort = "7422" // if --listen names none

// webdavServer has the settings of one server.
type webdavServer struct {
	dir                                                   *networkSharedDir
	listenAddr, stateDir, passwordFile, certFile, keyFile string
	noTLS, readOnly                                       bool

	password          string
	generatedPassword bool
	certificate       *webdav.TLSCertificateReloader // nil with noTLS
	fingerprint       string
	log               *slog.Logger
}

func (x *commands) webdavCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "webdav DIR",
		Short: "serve a directory over WebDAV and to browsers",
		Long: `Serve DIR over WebDAV until Ctrl-C, with your permissions. Clients log in with any user name and the
password.

An upload replaces a file only once it is complete, and is on the peers' disks before it is acknowledged.

The first start generates a password and a certificate, and keeps both in the state directory. The password is printed
only on a terminal. You can renew the --cert and --key files while the server runs.

With --install, systemd runs the server with the same flags, now and at every boot.`,
		Example: `  dfsctl serve webdav ~/dfs/photos --listen :7422
  dfsctl serve webdav ~/dfs/photos --listen :7422 --install`,
		Args: cobra.ExactArgs(1),
	}

	f := c.Flags()
	listen := f.String("listen", "", "HOST:PORT of the server; :"+webdavPort+" listens on all addresses")
	passwordFile := peerconf.PathFlag(f, "password-file", "", "file with the password (default: generated)")
	cert := peerconf.PathFlag(f, "cert", "", "PEM file with the certificate chain (default: generated)")
	key := peerconf.PathFlag(f, "key", "", "file with the key of --cert, unless that file has it")
	state := peerconf.PathFlag(f, "state", "", "state directory (default: one for each DIR in ~/.config/dfs/webdav)")
	noTLS := f.Bool("no-tls", false, "serve plain HTTP to a local proxy; needs a loopback address")
	readOnly := f.Bool("read-only", false, "refuse all changes, and hide snapshots, versions and the trash")
	install := f.Bool("install", false, "run the server as a service")
	uninstall := f.Bool("uninstall", false, "stop and remove the service of DIR; its password and certificate stay")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		s := &webdavServer{
			listenAddr:   *listen,
			stateDir:     *state,
			passwordFile: *passwordFile,
			certFile:     *cert,
			keyFile:      *key,
			noTLS:        *noTLS,
			readOnly:     *readOnly,
			log:          slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)),
		}
		if *install && *uninstall {
			return fault.New("serve", fault.Invalid, "--install and --uninstall exclude each other")
		}

		s.dir, err = x.findUsableSharedDir(args[0])
		if *uninstall && s.dir != nil { // also if the directory is gone
			return s.uninstall(c)
		}
		if err == nil {
			err = s.checkFlags()
		}
		switch {
		case err != nil:
			return err
		case *install:
			return s.install(c)
		}
		return s.run(c)
	}
	return c
}

var nonAlphanumeric = regexp.MustCompile(`[^a-zA-Z0-9]+`)

// id names the state directory and the service of the served directory.
func (s *webdavServer) id() string {
	plain := strings.Trim(nonAlphanumeric.ReplaceAllString(s.dir.title(), "-"), "-")
	return strings.TrimPrefix(fmt.Sprintf("%.40s-%.4x", plain, sha256.Sum256([]byte(s.dir.path))), "-")
}

// parseListenAddress completes an address as people write it: a port, a host, both, or a URL.
func parseListenAddress(text string) (string, error) {
	address := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(text), "https://"), "/")
	if address == "" {
		return "", cli.Hint(fault.New("serve", fault.Invalid, "--listen is missing"),
			"add --listen :%s to serve on all addresses of this machine", webdavPort)
	}

	host, port, err := net.SplitHostPort(address)
	if strings.Trim(address, "0123456789") == "" {
		host = ""
		port = address
	} else if err != nil {
		host = strings.Trim(address, "[]")
		port = webdavPort
	}

	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || strings.ContainsAny(host, "/ ") {
		return "", fault.New("serve", fault.Invalid, "--listen %s is not HOST:PORT", cli.Printable(text))
	}
	return net.JoinHostPort(host, strconv.FormatUint(number, 10)), nil
}

// checkFlags completes and checks the flags.
func (s *webdavServer) checkFlags() (err error) {
	s.listenAddr, err = parseListenAddress(s.listenAddr)
	if err != nil {
		return err
	}

	host, _, _ := net.SplitHostPort(s.listenAddr)
	switch {
	case s.noTLS && !isLoopback(host):
		return cli.Hint(fault.New("serve", fault.Invalid, "--no-tls would send the password over the network"),
			"add --listen 127.0.0.1:%s, or leave --no-tls out", webdavPort)
	case s.noTLS && s.certFile != "":
		return fault.New("serve", fault.Invalid, "--no-tls and --cert exclude each other")
	case s.keyFile != "" && s.certFile == "":
		return fault.New("serve", fault.Invalid, "--key needs --cert")
	case s.stateDir == "":
		config, err := peerconf.ConfigDir()
		if err != nil {
			return cli.Hint(err, "say where: --state DIR")
		}
		s.stateDir = filepath.Join(config, "webdav", s.id())
	}

	for _, file := range []*string{&s.stateDir, &s.passwordFile, &s.certFile, &s.keyFile} {
		if *file == "" {
			continue
		}
		*file, err = filepath.Abs(*file)
		if err != nil {
			return fault.WrapKind("serve", fault.Invalid, err)
		}
		if _, in := mounttab.FirstOnPath(s.dir.allMounts(), *file); in {
			return cli.Hint(fault.New("serve", fault.Refused, "%s lies in the drive, where clients might read it",
				cli.Printable(*file)), "keep the state, the password and the certificate on a disk of this machine")
		}
	}

	err = os.MkdirAll(filepath.Join(s.stateDir, "pending"), 0o700)
	return cli.Hint(oserr.Wrap("state directory", err), "choose another --state")
}

func (s *webdavServer) lockFile() string { return filepath.Join(s.stateDir, "lock") }

func (s *webdavServer) errAlreadyServed() error {
	return cli.Hint(fault.New("serve", fault.Busy, "process %d serves %s already", pidlock.Holder(s.lockFile()),
		cli.Printable(s.dir.path)), "end that process, or give a second server its own --state DIR")
}

// loadSecrets reads the password and the certificate, or makes them.
func (s *webdavServer) loadSecrets() (err error) {
	s.generatedPassword = s.passwordFile == ""
	if s.generatedPassword {
		s.passwordFile = filepath.Join(s.stateDir, "password")
		if _, err := os.Stat(s.passwordFile); errors.Is(err, fs.ErrNotExist) {
			if err := disk.Replace(s.stateDir, "password", []byte(access.NewPassword()+"\n")); err != nil {
				return err
			}
		}
	}

	s.password, err = readPassword(s.passwordFile)
	if err != nil || s.noTLS {
		return err
	}

	s.certificate = &webdav.TLSCertificateReloader{File: s.certFile, KeyFile: s.keyFile, Now: time.Now, Log: s.log}
	hint := "check the files of --cert and --key"
	if s.certFile == "" {
		s.certificate.File = filepath.Join(s.stateDir, "private.pem")
		s.certificate.Hosts = s.certificateHosts
		hint = "remove " + cli.Printable(s.certificate.File) + " to get a new one"
	}
	if s.keyFile == "" {
		s.certificate.KeyFile = s.certificate.File
	}

	s.fingerprint, err = s.certificate.Load()
	return cli.Hint(err, "%s", hint)
}

func readPassword(file string) (string, error) {
	var text []byte
	f, err := os.Open(file)
	if err == nil {
		defer f.Close()
		text, err = io.ReadAll(io.LimitReader(f, access.PasswordMax+1))
	}
	if err != nil { // without the file's name, which may be the password by mistake
		return "", cli.Hint(fault.WrapKind("password file", fault.Invalid, errors.Unwrap(err)),
			"give the path of a file after --password-file")
	}
	password := strings.TrimSpace(strings.TrimPrefix(string(text), "\uFEFF"))
	if len(text) > access.PasswordMax {
		password = "" // it was not read to its end
	}
	return password, cli.Hint(access.CheckPassword(password), "write another one into %s", cli.Printable(file))
}

var hostNamePattern = regexp.MustCompile(`^[a-zA-Z0-9.:-]+$`)

// mdnsName returns the name of this machine in multicast DNS.
func mdnsName() string {
	name, _ := os.Hostname()
	short, _, _ := strings.Cut(name, ".")
	return short + ".local"
}

// certificateHosts returns the names and addresses for a new certificate.
func (s *webdavServer) certificateHosts() (valid []string) {
	name, _ := os.Hostname()
	listenHost, _, _ := net.SplitHostPort(s.listenAddr)
	hosts := []string{name, mdnsName(), listenHost, "localhost", "127.0.0.1", "::1"}
	for _, ip := range addr.LocalAddrs() {
		hosts = append(hosts, ip.String())
	}
	for _, host := range hosts {
		if hostNamePattern.MatchString(host) && host[0] != '.' && !net.ParseIP(host).IsUnspecified() &&
			!slices.Contains(valid, host) {
			valid = append(valid, host)
		}
	}
	return valid
}

func (s *webdavServer) run(c *cobra.Command) error {
	lock, err := pidlock.Take(s.lockFile())
	if errors.Is(err, fault.Busy) {
		return s.errAlreadyServed()
	}
	if err != nil {
		return err
	}
	defer lock.Release()

	if err := s.loadSecrets(); err != nil {
		return err
	}

	listener, err := net.Listen("tcp", s.listenAddr)
	if err != nil {
		return cli.Hint(fault.WrapKind("serve", fault.Other, err), "choose another --listen HOST:PORT")
	}
	defer listener.Close()

	opts := webdav.Options{
		Open:     s.dir.open,
		Title:    s.dir.title(),
		Password: s.password,
		ReadOnly: s.readOnly,
		Pending:  filepath.Join(s.stateDir, "pending"),
		Log:      s.log,
		Now:      time.Now,
	}
	if s.certificate != nil {
		opts.TLS = s.certificate.Config()
	}

	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	if runtime.GOOS == "linux" {
		opts.Path = s.dir.path
		opts.Table = &access.CredentialStore{Dir: s.stateDir}
		if err := s.saveSettings(port); err != nil { // a full disk must not stop the server
			s.log.Warn("dfsctl serve user and link may not find this server", "error", err)
		}
	}
	if err := s.printConnectionInfo(c, port, ""); err != nil {
		return err
	}

	ctx, stop := cli.UntilSignal(c.Context()) // a closed log must not end the server
	defer stop()
	go s.watchCertificate(ctx, s.savedSettings(port))
	if os.Getenv("GOGC") == "" { // the heap is a few MiB, so listings would spend a fifth of their time collecting it
		debug.SetGCPercent(400)
	}

	systemd.Notify(os.Getenv("NOTIFY_SOCKET"), "READY=1")
	return webdav.New(opts).Serve(ctx, listener)
}

// printConnectionInfo prints what clients need. service is the name of the unit that runs the server, or "".
func (s *webdavServer) printConnectionInfo(c *cobra.Command, port, service string) error {
	doc := struct {
		Schema          int      `json:"schema"`
		Path            string   `json:"path"`
		URLs            []string `json:"urls"`
		PasswordFile    string   `json:"password_file"`
		CertificateFile string   `json:"certificate_file,omitempty"`
		Fingerprint     string   `json:"sha256,omitempty"`
		Service         string   `json:"service,omitempty"`
	}{1, s.dir.path, s.savedSettings(port).urls(c), s.passwordFile, s.certFile, s.fingerprint, service}
	if !s.noTLS && s.certFile == "" {
		doc.CertificateFile = filepath.Join(s.stateDir, webdav.PublicFile)
	}

	return cli.PrintResult(c, doc, func(w io.Writer) {
		fmt.Fprintf(w, "serving %s at %s\n", cli.Printable(s.dir.path), strings.Join(sortNamesFirst(doc.URLs), " and "))
		fmt.Fprintln(w, "user name\tany")
		if out, ok := c.OutOrStdout().(*os.File); ok && s.generatedPassword && term.IsTerminal(int(out.Fd())) {
			fmt.Fprintf(w, "password\t%s (in %s)\n", s.password, cli.Printable(s.passwordFile))
		} else {
			fmt.Fprintf(w, "password\tin %s\n", cli.Printable(s.passwordFile))
		}
		if !s.noTLS {
			fmt.Fprintf(w, "certificate\t%s\nits SHA-256\t%s\n", cli.Printable(doc.CertificateFile), s.fingerprint)
			fmt.Fprintf(w, "its SHA-1\t%s\n", s.certificate.SHA1())
		}
		if service != "" {
			fmt.Fprintf(w, "service\t%s\n", service)
		}

		host, _, _ := net.SplitHostPort(s.listenAddr)
		if open := firewall.OpenPortsCommand(port + "/tcp"); open != "" && !isLoopback(host) {
			fmt.Fprintf(w, "firewall\tif it is on: %s\n", open)
		}
		switch uid := os.Geteuid(); {
		case uid == 0:
			fmt.Fprintln(w, "note: this password has the rights of root in the directory, and its files belong to root")
			fmt.Fprintln(w, "To give people only their own rights: sudo dfsctl serve user add NAME DIR")
		case service != "":
			fmt.Fprintln(w, "It ends when you log out. To keep it running, type once: loginctl enable-linger")
		}
	})
}
