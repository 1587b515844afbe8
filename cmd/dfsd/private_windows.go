package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// makeDataDir creates a missing data directory, closed to other users.
func makeDataDir(dataDir string) error {
	_, statErr := os.Stat(dataDir)
	err := os.MkdirAll(dataDir, 0o700)
	if err == nil && errors.Is(statErr, fs.ErrNotExist) {
		_ = makePrivate(dataDir) // some file systems have no access lists
	}
	return err
}

// makePrivate lets only the system, administrators and this user into the data directory. Windows ignores the mode of
// a new directory, and every user may read what is created below ProgramData.
func makePrivate(dataDir string) error {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	rights, err := windows.SecurityDescriptorFromString(
		"D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;" + user.User.Sid.String() + ")")
	if err != nil {
		return err
	}
	list, _, err := rights.DACL()
	if err != nil {
		return err
	}
	return windows.SetNamedSecurityInfo(dataDir, windows.SE_FILE_OBJECT,
		windows.DACL_SECURITY_INFORMATION|windows.PROTECTED_DACL_SECURITY_INFORMATION, nil, nil, list, nil)
}

// checkOwners refuses a service's data directory if it or one of its entries belongs to another user. Every user may
// create ProgramData\dfs in advance. An owner can always open a file again, and the service runs the commands of
// dfsd.toml as the system.
func checkOwners(dataDir string) error {
	const op = "data directory"
	user, userErr := windows.GetCurrentProcessToken().GetTokenUser()
	entries, readErr := os.ReadDir(dataDir)
	if errors.Is(readErr, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(userErr, readErr); err != nil {
		return fault.WrapKind(op, fault.Permission, err)
	}

	paths := []string{dataDir}
	for _, e := range entries {
		paths = append(paths, filepath.Join(dataDir, e.Name()))
	}

	for _, path := range paths {
		var owner *windows.SID
		sd, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION)
		if err == nil {
			owner, _, err = sd.Owner()
		}
		if err != nil || owner == nil || (!owner.Equals(user.User.Sid) &&
			!owner.IsWellKnown(windows.WinLocalSystemSid) && !owner.IsWellKnown(windows.WinBuiltinAdministratorsSid)) {
			return cli.Hint(fault.New(op, fault.Permission, "%s belongs to another user, who could control the service",
				cli.Printable(path)), `choose another --data; or if you trust these files: takeown /A /R /F "%s"`,
				dataDir)
		}
	}
	return nil
}
