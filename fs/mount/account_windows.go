package mount

import (
	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

// Account returns the SID of an account or a group of Windows, given by its name or its SID. "" is the user of this
// process.
func Account(name string) (sid string, err error) {
	const op = "--mount-user"
	if name == "" {
		self, err := windows.GetCurrentProcessToken().GetTokenUser()
		if err != nil {
			return "", fault.WrapKind(op, fault.Other, err)
		}
		return self.User.Sid.String(), nil
	}
	// StringToSid would also take the abbreviations of SDDL, and a user named Ed or Al would become a group.
	if len(name) > 4 && (name[:4] == "S-1-" || name[:4] == "s-1-") {
		if id, err := windows.StringToSid("S" + name[1:]); err == nil {
			return id.String(), nil
		}
	}
	id, _, kind, err := windows.LookupSID("", name)
	if err != nil || kind == windows.SidTypeDomain {
		return "", fault.Advise(fault.New(op, fault.NotExist, "Windows knows no account or group %q", name),
			"give the name or the SID that this shows in that user's terminal: whoami /user")
	}
	return id.String(), nil
}
