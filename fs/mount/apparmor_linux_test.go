package mount

import "testing"

// ubuntuProfile has the AppArmor rules that Ubuntu ships.
const ubuntuProfile = `abi <abi/5.0>,
@{fuse_types} = {fuse,fuse.*,fuseblk,fusectl}
profile fusermount3 /usr/bin/fusermount3 {
  mount fstype=@{fuse_types} options=(nosuid,nodev) options in (ro,rw,noatime) -> @{HOME}/**/,
  mount fstype=@{fuse_types} options=(nosuid,nodev) options in (ro,rw,noatime) -> /mnt/{,**/},
  mount fstype=@{fuse_types} options=(nosuid,nodev) options in (ro,rw,noatime) -> @{run}/user/@{uid}/**/,
  mount fstype=fuse options=(nosuid,nodev,rw) /dev/fuse -> /var/tmp/flatpak-cache-*/**/,
  umount /srv/**/,
}
`

func TestAppArmorProfileDecidesAllowedMountPoints(t *testing.T) {
	for point, want := range map[string]bool{
		"/home/ann/dfs":      true,
		"/home/ann/a/b":      true,
		"/home/ann":          false,
		"/home/bob/dfs":      false,
		"/mnt":               true,
		"/mnt/dfs":           true,
		"/run/user/1000/dfs": true,
		"/run/user/1001/dfs": false,
		"/srv/dfs":           false,
		"/dfs":               false,
	} {
		if got := profileAllows(ubuntuProfile, point, "/home/ann", 1000); got != want {
			t.Errorf("%s: %v", point, got)
		}
	}

	if !profileAllows("profile fusermount3 { capability sys_admin, }", "/dfs", "/home/ann", 1000) {
		t.Error("a profile without rules for mounts bars them")
	}

	const advice = "mount fstype=@{fuse_types} options=(nosuid,nodev) options in (ro,rw) -> /dfs/, umount /dfs/,\n"
	if !profileAllows(ubuntuProfile+advice, "/dfs", "/home/ann", 1000) {
		t.Error("the rule that the advice adds has no effect")
	}
}
