package backup

import "dfs/net/fault"

// CheckLocation returns an error if a first run would refuse the place of a local repository. It needs no running peer.
// driveDirs lists the directories that would be lost with the drive.
func (r Repository) CheckLocation(driveDirs ...string) error {
	for _, dir := range driveDirs {
		if r.isLocal() && isWithin(resolveLinks(string(r)), resolveLinks(dir)) {
			return fault.New("backup", fault.Refused, "%s is inside %s, and would be lost with it", r, Repository(dir))
		}
	}
	_, err := r.checkLocal(true, false)
	return err
}
