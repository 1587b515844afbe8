package servecmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/user"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/firewall"
	"dfs/cmd/internal/host/samba"
	"dfs/net/fault"
	"dfs/net/mountinfo"
)

func (x *commands) sambaCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "samba DIR --print",
		Short: "print a Samba share, with snapshots as Previous Versions",
		Long: `Print a share definition for /etc/samba/smb.conf, without changing anything.

Windows shows snapshots with default names as Previous Versions. Each user needs a Samba password, set with "sudo
smbpasswd -a USER".`,
		Example: "  dfsctl serve samba /dfs/photos --print | sudo tee -a /etc/samba/smb.conf",
		Args:    cobra.ExactArgs(1),
	}

	printShare := c.Flags().Bool("print", false, "print the share")
	name := c.Flags().String("name", "", "name of the share (default: that of DIR)")
	users := c.Flags().StringSlice("user", nil, "a user or @group that may connect; can be repeated (default: you)")
	readOnly := c.Flags().Bool("read-only", false, "refuse all changes")
	mapNames := c.Flags().Bool("map-names", false,
		"show names with characters such as : or ?; avoid this if a Mac has already stored such names in the share")

	c.RunE = func(c *cobra.Command, args []string) error {
		if !*printShare {
			return cli.Hint(fault.New("serve", fault.Invalid, "dfsctl does not run Samba, but prints a share for it"),
				"add --print, and append the output to /etc/samba/smb.conf")
		}
		dir, err := x.findUsableSharedDir(args[0])
		if err != nil {
			return err
		}

		_, hasModule := samba.Installed()
		s := sambaShare{
			name:         cmp.Or(*name, dir.title()),
			path:         dir.path,
			users:        *users,
			readOnly:     *readOnly,
			isMountPoint: dir.pathInMount == "/",
			mapNames:     *mapNames,
			hasModule:    hasModule,
		}
		if len(s.users) == 0 {
			s.users = []string{currentUserName()}
		}
		text, err := s.render()
		if err != nil {
			return err
		}

		if isClosedToOthers(dir.mountPoint) {
			fmt.Fprintln(c.ErrOrStderr(), "note: Samba cannot enter this mount until its peer runs with --allow-other")
		}
		if !s.hasModule && !s.mapNames {
			fmt.Fprintln(c.ErrOrStderr(), "note: large folders will be slow without Samba's module "+samba.Module+
				"; install it ("+samba.Packages+"), and print the share again")
		}
		if open := firewall.OpenPortsCommand("445/tcp"); open != "" {
			fmt.Fprintln(c.ErrOrStderr(), "note: if the firewall is on:", open)
		}

		return cli.PrintResult(c, map[string]any{"schema": 1, "name": s.name, "path": s.path, "config": text},
			func(w io.Writer) { io.WriteString(w, text) })
	}
	return c
}

// currentUserName returns the name of the user, also under sudo, or "".
func currentUserName() string {
	if name := os.Getenv("SUDO_USER"); name != "" && os.Geteuid() == 0 {
		return name
	}
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return ""
}

// isClosedToOthers reports whether the kernel lets only the daemon's user into a mount.
func isClosedToOthers(point string) bool {
	mounts, _ := mountinfo.Read(mountinfo.Self) // only for a note
	for _, m := range slices.Backward(mounts) {
		if m.Point == point {
			return !slices.Contains(strings.Split(m.FSOptions, ","), "allow_other")
		}
	}
	return false
}

// sambaShare is a section of smb.conf.
type sambaShare struct {
	name, path             string
	users                  []string
	readOnly, isMountPoint bool // isMountPoint: path is the mount point
	mapNames               bool
	hasModule              bool // Samba has samba.Module
}

// isSafeSambaValue reports whether Samba reads text as it is. smb.conf has no escapes: it replaces what follows a
// percent sign, joins lines at a backslash, and drops repeated spaces.
func isSafeSambaValue(text string) bool {
	return text != "" && cli.Printable(text) == text && !strings.ContainsAny(text, `%\`) &&
		!strings.Contains(text, "  ") && strings.TrimSpace(text) == text
}

var sambaUser = regexp.MustCompile(`^@?[\pL\pN_][\pL\pN_.@-]*$`)

func (s sambaShare) validate() error {
	// Samba ignores case and spaces
	reservedNames := []string{"global", "globals", "homes", "printers", "ipc$", "print$"}
	switch {
	case !isSafeSambaValue(s.path):
		return cli.Hint(fault.New("serve", fault.Invalid, "Samba would misread the path %s", cli.Printable(s.path)),
			"rename the directory, without percent signs, backslashes, control characters and extra spaces")
	case !isSafeSambaValue(s.name) || strings.ContainsAny(s.name, `[]<>*?|/+=;:",`) ||
		utf8.RuneCountInString(s.name) > 80 ||
		slices.Contains(reservedNames, strings.ToLower(strings.ReplaceAll(s.name, " ", ""))):
		return cli.Hint(fault.New("serve", fault.Invalid, "a share cannot be called %s", cli.Printable(s.name)),
			"give it another name with --name")
	}
	for _, name := range s.users {
		if !sambaUser.MatchString(name) {
			return cli.Hint(fault.New("serve", fault.Invalid, "%q is no name of a user", name),
				"give --user NAME, or --user @GROUP")
		}
	}
	return nil
}

const shareTemplate = `
# Printed by dfsctl serve samba.
# Under SELinux, Samba needs: sudo setsebool -P samba_share_fusefs on
[%s]
   path = %s
   valid users = %s
   read only = %s
   wide links = no
   create mask = %s
   directory mask = %s
   map archive = no
   # Clients cannot move a folder into or out of a quota or shared folder. Copy it, and then delete it.
   # Other machines change the files too, so clients must not cache them.
   oplocks = no
   level2 oplocks = no
   strict sync = yes
   # Macs and iPhones need streams. Snapshots with default names are Previous Versions.
   %s
   fruit:veto_appledouble = no
   shadow:snapdir = .snapshots
   shadow:snapdirseverywhere = yes
   shadow:format = %%Y-%%m-%%dT%%H-%%M-%%SZ
`

const mountCheckTemplate = `   # Without the drive, clients would write into the local directory beneath it.
   preexec = mountpoint -q '%s'
   preexec close = yes
`

// moduleLines returns the lines that choose Samba's modules.
func (s sambaShare) moduleLines() []string {
	const baseModules = "fruit streams_xattr shadow_copy2"
	switch {
	case s.mapNames:
		// This is no default, because it would hide the names that Macs have stored without it. It excludes
		// samba.Module, whose questions catia does not translate.
		return []string{"fruit:encoding = native", "vfs objects = catia " + baseModules}
	case s.hasModule:
		return []string{
			"# The last module makes large folders fast. After an upgrade, dfsd doctor checks that it is there.",
			"# Remove it if names exceed 227 bytes, or if a share without it serves the same files.",
			"vfs objects = " + baseModules + " " + samba.Module, // last, because it passes no question on
		}
	}
	return []string{"vfs objects = " + baseModules}
}

func (s sambaShare) render() (string, error) {
	if err := s.validate(); err != nil {
		return "", err
	}

	readOnly := "no"
	if s.readOnly {
		readOnly = "yes"
	}
	fileMask := "0644"
	dirMask := "0755"
	if len(s.users) > 1 || strings.HasPrefix(strings.Join(s.users, ""), "@") { // several people work on the files
		fileMask = "0664"
		dirMask = "0775"
	}

	text := fmt.Sprintf(shareTemplate, s.name, s.path, strings.Join(s.users, " "), readOnly, fileMask, dirMask,
		strings.Join(s.moduleLines(), "\n   "))
	if s.isMountPoint {
		text += fmt.Sprintf(mountCheckTemplate, strings.ReplaceAll(s.path, "'", `'\''`))
	}
	return text, nil
}
