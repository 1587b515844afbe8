//go:build !windows

package mount

import "dfs/net/fault"

// Account accepts only the empty name. Other systems than Windows check the modes of files for each user.
func Account(name string) (sid string, err error) {
	if name == "" {
		return "", nil
	}
	return "", fault.Advise(fault.New("--mount-user", fault.Unsupported, "this setting is only for Windows"),
		`give --mount-user "", and let other users in with --allow-other`)
}
