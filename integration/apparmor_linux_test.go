package integration

import (
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// The installer writes into a private /etc and /opt. A script stands in for AppArmor's parser, and records its calls.
func TestAppArmorProfileOnlyForRootsPaths(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.Mounts)
	harness.Shell(t, "..", `unshare --mount sh -exc "$0"`, `
		umask 022
		mount -t tmpfs -o mode=755 none /etc
		mount -t tmpfs -o mode=755 none /opt
		cp .package/apparmor /opt
		cd /opt
		PATH=/opt:$PATH
		mkdir -p /etc/apparmor.d/abi
		touch /etc/apparmor.d/abi/4.0
		printf '#!/bin/sh\necho "$@" >>/opt/calls' >apparmor_parser
		chmod +x apparmor_parser
		for prefix in good anns open program 'a*'; do
			mkdir -p "$prefix/bin"
			touch "$prefix/bin/dfsplane" "$prefix/bin/dfsctl"
		done
		chown 1000 anns program/bin/dfsctl
		chmod g+w open
		ln -s anns link
		for prefix in anns open program link 'a*'; do
			apparmor add "/opt/$prefix/bin" 2>&1 | grep 'no AppArmor profile'
		done
		test "$(ls /etc/apparmor.d)" = abi
		apparmor add /opt/good/bin
		grep ' /opt/good/bin/dfsplane flags' /etc/apparmor.d/dfs.opt.good.bin
		apparmor remove /opt/good/bin
		test "$(ls /etc/apparmor.d)" = abi
		test "$(cut -c2 calls | xargs)" = 'r R'`)
}
