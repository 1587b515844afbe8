package jail

import "golang.org/x/sys/unix"

// openHelperTree returns Spec.Helper as a detached mount, because the program's user may have no right to its
// directory. The result is 0 if this process may not mount. The program then runs as the same user.
func (s *Spec) openHelperTree() int {
	if s.Helper == "" {
		return 0
	}
	tree, err := unix.OpenTree(cwd, s.Helper, cloneTree)
	if err != nil {
		return 0
	}
	return tree
}

// openHelper returns the read-only mount of Spec.Helper, if there is one. passedFD comes from openHelperTree.
func (s *syscallScript) openHelper(spec *Spec, passedFD int) []extraMount {
	if spec.Helper == "" {
		return nil
	}

	s.describe("show", spec.HelperPath())
	mount := extraMount{sandboxPath: spec.HelperPath()}
	if passedFD != 0 {
		mount.fd = s.newCell(int32(passedFD))
	} else {
		open := s.call(unix.SYS_OPEN_TREE, cwd, spec.Helper, cloneTree).tolerate()
		mount.fd = open.result()
		defer open.onFailureJumpHere()
	}

	s.setAttributes(mount.fd, "", unix.AT_EMPTY_PATH, unix.MountAttr{
		Attr_set:    unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV,
		Propagation: unix.MS_PRIVATE,
	})
	return []extraMount{mount}
}
