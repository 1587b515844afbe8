package testenv

import (
	"fmt"
	"os"
	"syscall"
)

// try starts a process that uses the ability, so this one stays as it is. In a new mount namespace, Go's child calls
// mount before it starts its program.
func try(a HostCapability) error {
	const nobody = 65534
	var attr syscall.SysProcAttr
	switch a {
	case OtherUsers:
		attr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody, Groups: []uint32{nobody}}
	case Mounts:
		attr.Unshareflags = syscall.CLONE_NEWNS
	case Networks:
		attr.Cloneflags = syscall.CLONE_NEWNET
	case UserNamespaces:
		attr.Cloneflags = syscall.CLONE_NEWUSER
		attr.Unshareflags = syscall.CLONE_NEWNS
		attr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	default:
		panic(fmt.Sprintf("testenv cannot try to %s", a))
	}

	child, err := os.StartProcess("/bin/sh", []string{"sh", "-c", ":"}, &os.ProcAttr{Dir: "/", Sys: &attr})
	if failed, ok := err.(*os.PathError); ok {
		return failed.Err // the shell's path would only mislead
	}
	if err != nil {
		return err
	}
	_, err = child.Wait()
	return err
}
