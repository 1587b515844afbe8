package planecmd

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// setWorkDir makes the current directory the task's working directory, if the directory is on the drive. With --cached
// the task gets no working directory, because a reusable result must not depend on the files there.
func (x *SubcommandFactory) setWorkDir(c *cobra.Command, req *control.TaskAsk) error {
	cwd, err := syscall.Getwd() // os.Getwd returns $PWD, which may lead through a symbolic link
	if err != nil {
		return nil // the current directory was removed, so the task gets no working directory
	}

	mounts, err := x.Mounts()
	if err != nil {
		return err
	}

	m, below, ok := mounttab.Containing(mounts, cwd)
	if !ok {
		return nil
	}
	if ok, err = isTaskCluster(c, m); !ok {
		return err
	}

	drivePath, err := setTaskMount(req, mounts, m, below)
	if !trustsCache(req) {
		req.Dir = drivePath
	}
	return err
}

// physicalAbs is peerconf.AbsolutePath, but begins at the real name of the current directory, as the kernel does.
func physicalAbs(name string) (string, error) {
	if runtime.GOOS == "windows" || filepath.IsAbs(name) {
		return peerconf.AbsolutePath(name)
	}

	cwd, err := syscall.Getwd()
	if err != nil {
		return "", err
	}
	return peerconf.AbsolutePath(cwd + "/" + name)
}

// setTaskMount sets where the task finds the drive, and returns the path within the drive for one below the mount m. A
// task gets the whole drive, so it cannot get it at the place of a bound directory.
func setTaskMount(req *control.TaskAsk, mounts []mounttab.Mount, m mounttab.Mount, below string) (string, error) {
	driveMount := m
	ok := true
	if m.Root != "" {
		driveMount, ok = mounttab.WholeDrive(mounts, m.Data)
	}
	if !ok {
		return "", cli.Hint(fault.New("run", fault.Invalid, "%s shows only a part of the drive", m.Point),
			"the same command where the whole drive is mounted")
	}
	req.Mount = driveMount.Point
	return m.Locate(below)
}

// isTaskCluster reports whether mount m belongs to the cluster that will run the task. A machine may have mounts of
// several clusters. The first mount that a task uses selects the peer, unless the user has named one.
func isTaskCluster(c *cobra.Command, m mounttab.Mount) (bool, error) {
	peerconf.ChooseMount(c, m)
	data, err := peerconf.ChosenData(c)
	return err == nil && (m.Data == data || peerconf.SameCluster(m.Data, data)), err
}

// choosePeerByFile lets a file that lies in a mount select the peer. The file is read here, or may be a program of
// every peer, so it comes after the paths that the task must find on its drive.
func (x *SubcommandFactory) choosePeerByFile(c *cobra.Command, name string) {
	mounts, err := x.Mounts()
	abs, absErr := physicalAbs(name)
	if err != nil || absErr != nil {
		return
	}
	if m, ok := mounttab.FirstOnPath(mounts, abs); ok {
		peerconf.ChooseMount(c, m)
	}
}

// setScriptPath tells a task where its program lies, if that is on its drive. It comes after all that selects the peer.
func (x *SubcommandFactory) setScriptPath(c *cobra.Command, req *control.TaskAsk, file string) {
	target, err := filepath.EvalSymlinks(file)
	if err != nil || !x.isOnDrive(target) {
		return
	}
	if !x.isOnDrive(file) { // a link into the drive
		file = target
	}

	var location control.TaskAsk
	script, err := x.pathOnDrive(c, &location, file)
	if err != nil {
		return // it is on another drive
	}
	// The script keeps the name that was typed, unless that leads out of the mount and back.
	if typed := filepath.ToSlash(file); req.Dir != "" && path.Join(".", req.Dir, typed) == path.Join(".", script) {
		script = typed
	}

	req.Mount = cmp.Or(req.Mount, location.Mount)
	req.Env = append(req.Env, plane.RunOptions{Script: script}.Variables(nil)...)
}

// setLog sets the file of --log, unless name is empty. It resolves links, because the peer follows no absolute ones.
func (x *SubcommandFactory) setLog(c *cobra.Command, req *control.TaskAsk, name string) (err error) {
	if name == "" {
		return nil
	}
	if info, err := os.Stat(name); os.IsPathSeparator(name[len(name)-1]) || (err == nil && !info.Mode().IsRegular()) {
		return cli.Hint(fault.New("run", fault.Invalid, "the log %s is not a regular file", cli.Printable(name)),
			"name a file on the drive, such as --log job.log")
	}

	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	req.Log, err = x.pathOnDrive(c, req, name)
	return err
}

// pathOnDrive returns the path of a file relative to the root of the drive. It also stores this machine's mount point
// in req, so that the task finds the drive at the same path.
func (x *SubcommandFactory) pathOnDrive(c *cobra.Command, req *control.TaskAsk, name string) (string, error) {
	abs, err := physicalAbs(name)
	if err != nil {
		return "", fault.WrapKind("run", fault.Invalid, err)
	}

	mounts, err := x.Mounts()
	if err != nil {
		return "", err
	}
	m, below, ok := mounttab.Containing(mounts, peerconf.ResolveParent(abs))
	if !ok {
		return "", fault.New("run", fault.Invalid, "%s is not on a drive that is mounted here", name)
	}

	if ok, err = isTaskCluster(c, m); err != nil {
		return "", err
	}
	if !ok {
		return "", fault.New("run", fault.Invalid,
			"%s is on the drive of another cluster than the one that runs the task", name)
	}
	return setTaskMount(req, mounts, m, below)
}
