package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// Repository is the place of a repository as restic writes it: an absolute path, or SCHEME:ADDRESS. It has no secret.
type Repository string

// schemes are restic's kinds of remote storage.
var schemes = []string{"s3", "sftp", "rest", "b2", "azure", "gs", "swift", "rclone"}

// secretInAddress matches USER:PASSWORD@, a query, and the options in an address of rclone.
var secretInAddress = regexp.MustCompile(`^[^@]*:[^@]*@|\?|,.*=`)

// ParseRepository checks the value of a flag. Its errors do not repeat the text, which may have a password.
func ParseRepository(flag, text string) (Repository, error) {
	invalid := func(problem, next string) (Repository, error) {
		return "", cli.Hint(fault.New(flag, fault.Invalid, "%s", problem), "%s", strings.ReplaceAll(next, "--to", flag))
	}

	scheme, rest, colon := strings.Cut(text, ":")
	scheme = strings.ToLower(scheme)
	switch {
	case text == "" || (colon && rest == "" && filepath.VolumeName(text) == ""):
		return invalid("the repository is missing", "add --to /mnt/disk/backup, or --to s3:https://HOST/BUCKET")
	case !colon || filepath.VolumeName(text) != "" || strings.ContainsAny(scheme, `/\`):
	case scheme == "local":
		text = rest
	case scheme == "http" || scheme == "https":
		return invalid("the address does not name its kind of storage", "--to s3:https://HOST/BUCKET")
	case !slices.Contains(schemes, scheme):
		return invalid("restic knows only paths, and addresses that begin with "+strings.Join(schemes, ": ")+":",
			"--to sftp:USER@HOST:/PATH for another machine; --to ./NAME for a directory with a colon in its name")
	default:
		if rest = strings.TrimRight(rest, "/"); rest == "" {
			return ParseRepository(flag, "")
		}
		if (scheme == "sftp" || scheme == "swift") && strings.HasSuffix(rest, ":") && strings.HasSuffix(text, "/") {
			rest += "/" // the top directory
		}

		address := strings.TrimPrefix(strings.TrimPrefix(rest, "http://"), "https://")
		if secretInAddress.MatchString(address) {
			return invalid("the address has a password or options, which every user of this machine could read",
				"give them in restic's variables, such as AWS_SECRET_ACCESS_KEY or RESTIC_REST_PASSWORD")
		}
		return Repository(scheme + ":" + rest), nil
	}

	abs, err := filepath.Abs(text)
	return Repository(abs), fault.WrapKind(flag, fault.Invalid, err)
}

func (r Repository) isLocal() bool { return filepath.IsAbs(string(r)) }

// String returns the place in a form that is safe to print.
func (r Repository) String() string { return cli.Printable(string(r)) }

// withLogin returns the place with the login for a rest-server. Before 0.16.1, restic ignores these variables.
func (r Repository) withLogin(env []string) string {
	address, isRest := strings.CutPrefix(string(r), "rest:")
	password := envValue(env, "RESTIC_REST_PASSWORD")
	u, err := url.Parse(address)
	if !isRest || password == "" || err != nil || u.Host == "" {
		return string(r)
	}
	u.User = url.UserPassword(cmp.Or(u.User.Username(), envValue(env, "RESTIC_REST_USERNAME")), password)
	return "rest:" + u.String()
}

// resolveLinks follows the symbolic links in the part of path that exists.
func resolveLinks(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolveLinks(parent), filepath.Base(path))
	}
	return path
}

func isWithin(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}

// checkOutside refuses a repository that would be lost with the cluster. The drive of another cluster is allowed.
func (r Repository) checkOutside(ctx context.Context, st admin.Status) error {
	if !r.isLocal() {
		return nil
	}
	refuse := func(place string) error {
		return cli.Hint(fault.New("backup", fault.Refused, "%s is inside %s, and would be lost with it", r, place),
			"choose another disk, or --to s3:https://HOST/BUCKET")
	}
	path := resolveLinks(string(r))
	if isWithin(path, resolveLinks(st.Self.Data)) {
		return refuse("this peer's data directory")
	}
	if inside, err := isOnDrive(ctx, path, st); !inside {
		return err
	}
	return refuse("the drive")
}

// isOnDrive reports whether a resolved path lies in a mount of this cluster.
func isOnDrive(ctx context.Context, path string, st admin.Status) (bool, error) {
	mounts, err := peerconf.Drives()
	if err != nil {
		return false, err
	}
	m, _, inside := mounttab.Containing(mounts, path)
	if !inside {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	other, err := admin.NewClient(m.Data).Status(ctx)
	return err != nil || other.Cluster.ID == st.Cluster.ID, nil
}

// missingError is the error for a repository that must not be created without a user's word.
func (r Repository) missingError(why string) error {
	return withCause(causeMissing, cli.Hint(fault.New("backup", fault.NotExist, "no repository is at %s%s", r, why),
		"connect and mount its disk; to begin a new repository there, dfsctl backup run with --create"))
}

// checkPresent returns an error if a local repository is missing.
func (r Repository) checkPresent() error {
	_, err := r.checkLocal(false, false)
	return err
}

// checkLocal reports whether a local repository is missing and should be created. Without forced, it must not look as
// if the disk for it were absent.
func (r Repository) checkLocal(mayCreate, forced bool) (create bool, err error) {
	if !r.isLocal() {
		return false, nil
	}

	path := string(r)
	if _, err := os.Stat(filepath.Join(path, "config")); !errors.Is(err, fs.ErrNotExist) {
		return false, withCause(causeOpen, cli.Hint(fault.WrapKind("backup", fault.Other, err), "check %s", r))
	}
	if !mayCreate {
		return false, r.missingError("")
	}
	if hasFiles(path) {
		return false, withCause(causeMissing, cli.Hint(
			fault.New("backup", fault.NotEmpty, "%s has other files, and is no repository", r),
			"--to %s", Repository(filepath.Join(path, "dfs-backup"))))
	}

	if forced {
		return true, nil
	}

	table, _ := os.ReadFile("/etc/fstab") // other systems have neither table
	mounts, _ := mountinfo.Read(mountinfo.Self)
	if place := unmountedDiskPath(resolveLinks(path), string(table), mounts); place != "" {
		return false, r.missingError(", and no disk is mounted at " + cli.Printable(place))
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return false, r.missingError(", and the directory above it is missing")
	}
	return true, nil
}

// hasFiles reports whether a directory has more than a new file system.
func hasFiles(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	names, _ := f.Readdirnames(2) // restic reports errors
	return slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" })
}

// diskFolders are the directories in which people and desktops mount further disks.
var diskFolders = []string{"/mnt", "/media", "/run/media"}

// unmountedDiskPath returns the place above path at which a disk is expected and none is mounted, or "". fstab is the
// text of /etc/fstab.
func unmountedDiskPath(path, fstab string, mounts []mountinfo.Mount) string {
	expected := slices.Clone(diskFolders)
	for line := range strings.Lines(fstab) {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") && strings.HasPrefix(f[1], "/") {
			expected = append(expected, filepath.Clean(strings.ReplaceAll(f[1], `\040`, " ")))
		}
	}
	for _, place := range expected {
		mounted := func(m mountinfo.Mount) bool {
			return m.Type != "autofs" && isWithin(m.Point, place) && isWithin(path, m.Point)
		}
		if len(mounts) > 0 && place != "/" && isWithin(path, place) && !slices.ContainsFunc(mounts, mounted) {
			if slices.Contains(diskFolders, place) {
				return path + " or above"
			}
			return place
		}
	}
	return ""
}
