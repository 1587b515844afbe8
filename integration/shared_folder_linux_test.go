package integration

import (
	"encoding/json"
	"testing"

	"dfs/integration/harness"
)

// Ann and Bob are in the family, which is 4000 on the desktop and 4001 on the laptop. Eve is not.
func TestSharedFolderOpensFilesToItsGroupOnly(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	harness.NeedProgram(t, "rsync", "rsync")
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}})
	desktop := c.Peer(1)
	laptop := c.AddWithFlags("--map-group", "4001=4000")

	userOn := func(p *harness.Peer, id uint32, groups ...uint32) shellUser {
		return shellUser{t: t, programs: programs, peer: p, id: id, groups: groups}
	}
	root := userOn(laptop, 0)
	ann := userOn(desktop, 3000, 4000)
	bob := userOn(laptop, 3001, 4001)
	eve := userOn(desktop, 3002)
	checkBobCanChange := func(name string) {
		t.Helper()
		for _, bob := range []shellUser{userOn(desktop, 3001, 4000), bob} { // the first one meets Ann's delegations
			bob.run("cd shared; n="+name+`; files=$(find $n -type f); test "$files"
				for f in $files; do cat $f; echo more >>$f; mv $f $f~; mv $f~ $f; done`, 0, "")
		}
		bob.run("rm -r shared/"+name, 0, "")
	}

	root.run("install -d -m 700 -o 3000 ann; install -d -m 775 -g 4001 shared; install -d -m 777 open", 0, "")
	ann.run(`umask 077; mkdir -p ann/tree/sticky; cd ann/tree; echo 1 | tee plain acl program sticky/f
		chmod 1700 sticky; chmod 6700 program; setfacl -m u:3002:rw,m::- acl; ln -s plain link; cd ../..
		echo secret | tee ann/diary open/private shared/removed; rm shared/removed; ln ann/diary shared/linked
		cp -a ann/tree shared/old; cp -a ann/tree/acl shared; mkdir shared/many; cd shared/many; touch $(seq 150)`,
		0, "")

	t.Log("declaring")
	ann.run("dfsctl shared add shared --group 4000", 4, "sudo")
	root.run("dfsctl shared add . --group 4001", 4, "whole drive")
	root.run("dfsctl shared add shared --group no-such", 3, "has no group")
	root.run("dfsctl snapshot create shared before; dfsctl shared add shared --group 4001", 4, "--yes")
	bob.run("cat shared/acl", 1, "Permission denied")
	root.run("dfsctl shared add shared --group 4001 --yes", 0, "  shared/linked\n")
	bob.run("cat shared/acl; rm -r shared/many", 0, "")
	root.run("dfsctl shared add shared/ --group 4001 --json", 0, `"state":"shared","done":true,"changed":0`)
	root.run("dfsctl shared add shared/old --group 4001", 4, "part of the shared folder")
	ann.run("dfsctl shared list", 0, "shared  4000")
	root.run("mkdir ann/inner; dfsctl shared add ann/inner --group 4001; rmdir ann/inner", 0, "may not enter")

	checkBobCanChange("old")
	eve.run("cat shared/acl", 1, "Permission denied")
	bob.run("cat shared/linked", 1, "Permission denied")
	bob.run("cat shared/.snapshots/before/acl", 1, "Permission denied")

	t.Log("bringing files in")
	for _, importCommand := range []string{"cp -r ann/tree", "cp -a ann/tree", "cp -a ann/tree ann/t; mv ann/t",
		"rsync -aAX ann/tree/"} {
		ann.run(importCommand+" shared/new; stat -c %a:%g shared/new/program shared/new/sticky", 0,
			"770:4000\n770:4000")
		eve.run("ls shared/new", 2, "Permission denied")
		checkBobCanChange("new")
	}

	ann.run("rsync -a ann/tree shared; rsync -a --stats ann/tree shared", 0, "transferred file size: 0 bytes")
	ann.run("chmod -R go= shared/tree; chgrp -R 3000 shared/tree; setfacl -Rm g::-,d:g::- shared/tree; "+
		"touch shared/tree/later; stat -c %a ann/tree/plain", 0, "600")
	checkBobCanChange("tree")
	bob.run("mv open/private shared", 1, "Permission denied")
	ann.run("ln ann/tree/plain shared", 1, "cross-device")
	ann.run("ln shared/acl ann", 1, "cross-device")

	root.run("mkdir shared/q; dfsctl quota set shared/q files=99; dfsctl quota set shared files=999; "+
		"dfsctl quota remove shared", 0, "")
	ann.run("cp -a ann/tree shared/q", 0, "")
	checkBobCanChange("q")

	t.Log("moving on the page")
	state := t.TempDir()
	server := startWebDAV(t, desktop.Mount, state)
	var login struct{ Password string }
	must(t, json.Unmarshal([]byte(userOn(desktop, 0).run(
		"dfsctl serve user add ann . --account 3000:4000 --json --state "+state, 0, "")), &login))
	server.password = login.Password

	ann.run("cp -a ann/tree ann/album; touch -d @5 ann/album/plain ann/photo shared/photo", 0, "")
	server.wantStatus(201, "MOVE", "ann/album", nil, "Destination: /shared/album")
	server.wantStatus(204, "MOVE", "ann/photo", nil, "Destination: /shared/photo")
	server.wantStatus(201, "MOVE", "shared/photo", nil, "Destination: /ann/photo")
	server.wantStatus(201, "PUT", "shared/album/upload", []byte("1"))
	bob.run("umask 077; touch open/bobs", 0, "")
	server.wantStatus(403, "MOVE", "open/bobs", nil, "Destination: /shared/bobs")
	ann.run("test ! -e ann/album; stat -c %u:%Y shared/album/plain; ls -A shared", 0, "3000:5\nacl\nalbum\nlinked\n")
	checkBobCanChange("album")

	t.Log("restoring")
	bob.run("dfsctl trash restore shared/removed", 4, "may not read")
	bob.run("rm -f open/private; dfsctl trash restore open/private --to shared", 4, "may not read")
	ann.run("dfsctl trash restore shared/removed; dfsctl snapshot restore shared/old before", 0, "")
	checkBobCanChange("removed")
	ann.run("dfsctl trash restore shared/removed --to ann; chmod 600 ann/removed; stat -c %a ann/removed", 0, "600")
	ann.run("dfsctl snapshot restore shared/old before", 0, "")
	checkBobCanChange("old")
	checkBobCanChange("old.before-restore")
	root.run("mkdir open/up; mv shared open/up; dfsctl snapshot create open/up s; "+
		"dfsctl snapshot restore open/up s; mv open/up/shared .", 0, "could not leave")
	checkBobCanChange("acl")
	// The restore of a backup declares such a copy without --yes.
	root.run("install -D -m 200 /dev/null shared/drop/box; cp -a shared/drop .; "+
		"dfsctl shared add drop --group 4001; rm -r drop", 0, "is shared")
	if tree, err := laptop.Admin.TreeSettings(t.Context(), "/shared", true); err != nil ||
		tree.Directories[0].SharedBy == nil || *tree.Directories[0].SharedBy != 4001 {
		t.Errorf("the settings for backups: %+v, %v", tree, err)
	}

	t.Log("a restricted member, and the end")
	root = userOn(desktop, 0)
	root.run("dfsctl peer role "+laptop.Name()+" user; cp -a ann/tree shared; cp -r ann/tree shared/roots", 0, "")
	checkBobCanChange("roots")
	root.run("dfsctl fsck .; dfsctl shared remove shared; dfsctl shared list", 0, "no folder is shared")
	ann.run("chmod 600 shared/tree/plain; ln shared/tree/plain ann; stat -c %a ann/plain", 0, "600")
	root.run("dfsctl shared remove shared", 3, "not a shared folder")
}
