package jail

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// system is shown read-only if it exists: programs and their libraries.
var system = []string{"usr", "bin", "sbin", "lib", "lib32", "lib64", "libx32"}

// settings are the files below /etc that programs read. Secrets of accounts, keys, and the configuration of services
// are not among them.
var settings = []string{
	"alternatives", "ca-certificates", "ca-certificates.conf", "crypto-policies", "fonts", "gai.conf", "group",
	"host.conf", "hosts",
	"inputrc", "java-17-openjdk", "java-21-openjdk", "ld.so.cache", "ld.so.conf", "ld.so.conf.d", "locale.alias",
	"locale.conf",
	"localtime", "magic", "mime.types", "networks", "nsswitch.conf", "os-release", "passwd", "perl", "pki/ca-trust",
	"pki/tls/certs",
	"profile", "protocols", "python3", "resolv.conf", "services", "ssl/certs", "ssl/openssl.cnf", "terminfo",
	"timezone",
}

// devices are the harmless devices.
var devices = []string{"null", "zero", "full", "random", "urandom", "tty"}

// rootsOnly are files that tell user 0 about the whole machine, even without capabilities.
var rootsOnly = []string{"kcore", "kmsg", "kpagecgroup", "kpagecount", "kpageflags", "slabinfo", "timer_list",
	"vmallocinfo"}

// Directories of the new root while it is built.
const (
	stage = "/new"
	old   = "/old"
)

// buildRoot gives this process a root of its own: the system read-only, an empty /tmp in memory, the binds, and nothing
// else of the machine. The process must be alone in its mount namespace.
func buildRoot(s *Spec) error {
	// Mounts of the sandbox stay inside. Mounts that the machine removes are removed here too.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("keep mounts private: %w", err)
	}
	// Everything new is in one small file system, which is mounted over /tmp for a moment. The old root is below /old
	// then.
	size := fmt.Sprintf("mode=755,size=%d,nr_inodes=%d", s.Scratch, max(1024, s.Scratch>>12))
	if err := unix.Mount("tmpfs", "/tmp", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, size); err != nil {
		return fmt.Errorf("mount a scratch file system: %w", err)
	}
	for _, dir := range []string{stage, old} {
		if err := os.Mkdir("/tmp"+dir, 0o755); err != nil {
			return err
		}
	}
	if err := unix.PivotRoot("/tmp", "/tmp"+old); err != nil {
		return fmt.Errorf("leave the machine's root: %w", err)
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	if err := unix.Mount(stage, stage, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	if err := fillRoot(s); err != nil {
		return err
	}
	// The second pivot mounts the old root over the new one, so that it can be unmounted.
	if err := os.Chdir(stage); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("enter the new root: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("let go of the machine's files: %w", err)
	}
	return os.Chdir("/")
}

func fillRoot(s *Spec) error {
	if err := showMachine(); err != nil {
		return err
	}
	if err := fillDev(); err != nil {
		return err
	}
	if err := fillProc(); err != nil {
		return err
	}
	if err := fillProgram(s); err != nil {
		return err
	}
	tmp := stage + "/tmp"
	if err := os.Mkdir(tmp, 0o777); err != nil {
		return err
	}
	if err := unix.Mount(tmp, tmp, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	if err := unix.Chmod(tmp, 0o1777); err != nil {
		return err
	}
	trees := map[string]int{}
	for i, fd := range s.Trees {
		if i < len(s.Binds) {
			trees[s.Binds[i].Inside] = fd
		} else {
			trees[s.Drive.Inside] = fd
		}
	}
	binds := slices.Clone(s.Binds)
	// outer directories first
	slices.SortStableFunc(binds, func(a, b Bind) int { return len(a.Inside) - len(b.Inside) })
	for _, b := range binds {
		if err := bind(b, trees[b.Inside]); err != nil {
			return err
		}
	}
	if d := s.Drive; d != nil {
		switch err := bind(*d, trees[d.Inside]); {
		case err == nil:
			s.Binds = append(s.Binds, *d)
		case !errors.Is(err, unix.EACCES) && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTCONN):
			return err
		}
	}
	return unix.MountSetattr(-1, stage, 0, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
}

// showMachine shows the system, the settings and the devices, all read-only. A device on a read-only mount can still be
// written, but its owner cannot change its mode.
func showMachine() error {
	for _, part := range []struct {
		dir   string
		names []string
	}{{"/", system}, {"/etc/", settings}, {"/dev/", devices}} {
		if err := os.MkdirAll(stage+part.dir, 0o755); err != nil {
			return err
		}
		for _, name := range part.names {
			if err := show(part.dir + name); err != nil {
				return fmt.Errorf("show %s: %w", part.dir+name, err)
			}
		}
	}
	// One call for all mounts is much cheaper than one for each. The new root itself is not complete yet.
	all := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID}
	if err := unix.MountSetattr(-1, stage, unix.AT_RECURSIVE, &all); err != nil {
		return fmt.Errorf("make the system read-only: %w", err)
	}
	return unix.MountSetattr(-1, stage, 0, &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR_RDONLY})
}

func fillDev() error {
	dev := stage + "/dev"
	for link, to := range map[string]string{
		"fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2",
		"ptmx": "pts/ptmx", "shm": "/tmp",
	} {
		if err := os.Symlink(to, path.Join(dev, link)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dev+"/pts", 0o755); err != nil {
		return err
	}
	err := unix.Mount("devpts", dev+"/pts", "devpts", unix.MS_NOSUID|unix.MS_NOEXEC,
		"newinstance,ptmxmode=0666,mode=0620")
	if err != nil {
		return fmt.Errorf("mount terminals: %w", err)
	}
	return nil
}

// fillProc shows the processes of the sandbox. It is read-only, because some of its switches only check the user.
func fillProc() error {
	proc := stage + "/proc"
	if err := os.Mkdir(proc, 0o555); err != nil {
		return err
	}
	if unix.Mount("proc", proc, "proc", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "") != nil ||
		os.Getuid() != 0 {
		return nil // inside a container the kernel may refuse this: then /proc is empty
	}
	for _, name := range rootsOnly {
		err := unix.Mount(stage+"/dev/null", path.Join(proc, name), "", unix.MS_BIND, "") // read-only, like its source
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("hide /proc/%s: %w", name, err)
		}
	}
	return nil
}

func fillProgram(s *Spec) error {
	dir := stage + programDir
	if err := os.Mkdir(dir, 0o755); err != nil || s.Program == nil {
		return err
	}
	if err := os.WriteFile(path.Join(dir, s.Name), s.Program, 0o555); err != nil {
		return fmt.Errorf("store the program: %w", err)
	}
	return nil
}

// show shows a path of the old root at the same place of the new one. A missing path is left out; a symbolic link
// becomes the same link. Only root can change these paths, so they need not be held open as in attach.
func show(name string) error {
	from, to := old+name, stage+name
	info, err := os.Lstat(from)
	if err != nil {
		return nil
	}
	if strings.Count(name, "/") > 2 { // such as /etc/ssl/certs
		if err := os.MkdirAll(path.Dir(to), 0o755); err != nil {
			return err
		}
	}
	if info.Mode()&os.ModeSymlink != 0 {
		target, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(target, to)
	}
	if info.IsDir() {
		err = os.Mkdir(to, 0o755)
	} else {
		err = unix.Mknod(to, unix.S_IFREG|0o644, 0)
	}
	if err != nil {
		return err
	}
	return unix.Mount(from, to, "", unix.MS_BIND|unix.MS_REC, "")
}

// bind mounts a directory of the task in the new root. The mount point may lie inside another bind, where a user could
// have put symbolic links, so bind follows none out of the new root. tree is a descriptor of the directory; 0 means
// that bind opens b.Host.
func bind(b Bind, tree int) error {
	attributes := uint64(unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV)
	if !b.Writable {
		attributes |= unix.MOUNT_ATTR_RDONLY
	}
	root, err := os.OpenRoot(stage)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.MkdirAll(strings.TrimPrefix(b.Inside, "/"), 0o755); err != nil {
		return fmt.Errorf("no place for a directory at %s: %w", b.Inside, err)
	}
	if to := filepath.Join(stage, b.Inside); tree != 0 {
		err = attachTree(tree, to, attributes)
	} else {
		err = attach(filepath.Join(old, b.Host), to, attributes)
	}
	switch {
	case errors.Is(err, unix.ELOOP):
		return fmt.Errorf("show %s: a symbolic link leads to it", b.Inside)
	case err != nil:
		return fmt.Errorf("show %s: %w", b.Inside, err)
	}
	return nil
}

// attach bind-mounts the first path at the second. The error is unix.ELOOP if either path contains a symbolic link.
// Both paths are held open until the mount, so that a user cannot redirect them in between.
func attach(from, to string, attributes uint64) error {
	source, err := openPath(from)
	if err != nil {
		return err
	}
	defer unix.Close(source)
	tree, err := unix.OpenTree(source, "",
		unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_EMPTY_PATH)
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return attachTree(tree, to, attributes)
}

// attachTree mounts an open tree, which is mounted nowhere yet, at the given path.
func attachTree(tree int, to string, attributes uint64) error {
	target, err := openPath(to)
	if err != nil {
		return err
	}
	defer unix.Close(target)
	if err := unix.MountSetattr(tree, "", unix.AT_RECURSIVE|unix.AT_EMPTY_PATH,
		&unix.MountAttr{Attr_set: attributes}); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", target, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

func openPath(name string) (int, error) {
	return unix.Openat2(unix.AT_FDCWD, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_NO_SYMLINKS})
}
