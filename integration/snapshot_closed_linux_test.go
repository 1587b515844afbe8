package integration

import (
	"strings"
	"testing"

	"dfs/integration/harness"
)

const accessDenied = "Permission denied"

// pythonOS returns a command that prints the result of a call in Python's module os.
func pythonOS(call string) string { return "python3 -c 'import os; print(os." + call + ")'" }

// Ann works on one machine. Bob reads the snapshot on both, and has already filled their caches.
func TestClosingFileClosesItInSnapshots(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	harness.NeedProgram(t, "python3", "python3")
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{})
	ann := shellUser{t: t, programs: programs, peer: c.Peer(1), id: 3000}
	bobs := []shellUser{
		{t: t, programs: programs, peer: c.Peer(2), id: 3001},
		{t: t, programs: programs, peer: c.Peer(1), id: 3001},
	}

	harness.Shell(t, ann.peer.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 ann; install -d -o 3001 bob`)
	ann.run(`umask 022; cd ann; mkdir -p doctor/2026 trip old; mkdir -m 700 private
		echo SECRET | tee chmod acl scan edited saved linked doctor/2026/letter trip/photo old/deleted
		echo public | tee same renamed replaced deleted; ln linked private/linked; ln -s SECRET doctor/link
		ln -s SECRET shortcut; touch own; chmod 600 own`, 0, "")
	ann.run(pythonOS(`setxattr("ann/chmod", "user.note", b"SECRET")`), 0, "")
	harness.Shell(t, ann.peer.Mount, `echo mine >ann/doctor/2026/bobs; chown 3001 ann/doctor/2026/bobs`)
	takeSnapshot(t, ann.peer, "", "s")
	const inSnapshot = "cd .snapshots/s/ann; "

	for file, change := range map[string]string{
		"chmod":              "chmod 600 chmod",
		"acl":                "setfacl -m u:3001:- acl",
		"scan":               "mv scan private",
		"edited":             "sed -i s/S/s/ edited; chmod 600 edited",
		"saved":              "sed -i s/S/s/ saved; mv saved private",
		"linked":             "rm linked",
		"doctor/2026/letter": "chmod 700 doctor",
		"trip/photo":         "mv trip private",
		"old/deleted":        "rm old/deleted; chmod 700 old",
	} {
		for _, bob := range bobs {
			bob.run(inSnapshot+"cat "+file, 0, "SECRET")
		}
		ann.run("cd ann; "+change, 0, "")
		bobs[1].run(inSnapshot+"cat "+file, 1, accessDenied)
		waitUntil(t, "Ann's mount has sent the change of "+file, func() bool { // its directory may be delegated
			return strings.Contains(bobs[0].run(inSnapshot+"cat "+file+" || true", 0, ""), accessDenied)
		})
		for _, bob := range bobs {
			bob.run("! dfsctl restore --to bob ann/"+file, 0, "")
			bob.run("! dfsctl snapshot restore --to bob/copy ann/"+file+" s", 0, "")
		}
		ann.run(inSnapshot+"cat "+file, 0, "SECRET")
	}
	ann.run("cd ann; mv renamed other; sed -i s/p/P/ replaced; rm deleted; chmod 644 own", 0, "")

	for _, bob := range bobs {
		ann.run(inSnapshot+"ls -l doctor trip; readlink doctor/link", 0, "SECRET")
		ann.run(inSnapshot+pythonOS(`getxattr("chmod", "user.note")`), 0, "SECRET")
		bob.run(inSnapshot+"readlink -v doctor/link", 1, accessDenied)
		bob.run(inSnapshot+"ls doctor", 2, accessDenied)
		bob.run(inSnapshot+"ls doctor/2026", 2, accessDenied)
		bob.run(inSnapshot+"ls trip", 2, accessDenied)
		bob.run(inSnapshot+pythonOS(`getxattr("chmod", "user.note")`), 1, accessDenied)
		bob.run(inSnapshot+pythonOS(`listxattr("chmod")`), 0, "[]")
		bob.run(inSnapshot+"ls -l", 0, "chmod")
		bob.run(inSnapshot+"cat own", 1, accessDenied)
		bob.run(inSnapshot+"cat doctor/2026/bobs", 0, "mine")
		bob.run(inSnapshot+"cat same renamed replaced deleted", 0, "public\npublic\npublic\npublic\n")

		bob.run("dfsctl du .snapshots/s/ann/trip", 4, "")
		bob.run("dfsctl versions ann/scan", 0, "no earlier versions")
		bob.run("dfsctl restore --to bob ann/deleted; cat bob/deleted; rm bob/deleted", 0, "public")
		bob.run("grep -rs SECRET bob .snapshots/s | wc -l | grep -x 0", 0, "")
	}
	harness.Shell(t, ann.peer.Mount, inSnapshot+"grep SECRET scan")

	ann.run("cd ann; mv shortcut private; mkdir -m 744 unsearchable; touch unsearchable/f", 0, "")
	bobs[1].run(inSnapshot+"readlink -v shortcut", 1, accessDenied)
	bobs[1].run("dfsctl file list /.snapshots/s/ann | grep -cE ' (acl|own|same|saved|scan|trip)$'", 0, "6")
	bobs[1].run("dfsctl file list /ann/unsearchable", 4, "permission denied")

	ann.run("chmod 755 ann/doctor", 0, "")
	bobs[0].run(inSnapshot+"ls doctor; readlink doctor/link; cat doctor/2026/letter", 0, "SECRET\nSECRET")
}

// The directory is new, so the save and the move have not reached the log when Bob reads.
func TestSavedAndMovedFileIsClosedInSnapshotsAtOnce(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 ann`)
	ann.run("umask 022; cd ann; mkdir -m 700 private; echo SECRET | tee a b c d e", 0, "")
	ann.run("cd ann; for file in a b c d e; do ln -s SECRET $file.link; done", 0, "")
	takeSnapshot(t, p, "", "s")

	for _, file := range []string{"a", "b", "c", "d", "e"} {
		bob.run("cat .snapshots/s/ann/"+file, 0, "SECRET")
		ann.run("cd ann; sed -i s/S/s/ "+file+"; mv "+file+" private", 0, "")
		bob.run("cat .snapshots/s/ann/"+file, 1, accessDenied)

		link := file + ".link"
		bob.run("readlink -v .snapshots/s/ann/"+link, 0, "SECRET")
		ann.run("cd ann; mv "+link+" private", 0, "")
		bob.run("readlink -v .snapshots/s/ann/"+link, 1, accessDenied)
	}
}

// The family is 4000 on the drive, and 4001 on the laptop.
func TestSnapshotReadersKeepTheirGroups(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{})
	desktop := c.Peer(1)
	laptop := c.AddWithFlags("--map-group", "4001=4000")
	ann := shellUser{t: t, programs: programs, peer: desktop, id: 3000, groups: []uint32{4000}}
	relative := shellUser{t: t, programs: programs, peer: laptop, id: 3001, groups: []uint32{4001}}
	guest := shellUser{t: t, programs: programs, peer: laptop, id: 3002, groups: []uint32{4000}}

	harness.Shell(t, desktop.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 ann`)
	ann.run("umask 022; cd ann; mkdir dir; echo text | tee mode acl dir/f", 0, "")
	takeSnapshot(t, desktop, "", "s")
	ann.run("cd ann; chgrp 4000 mode dir; chmod o= mode dir; setfacl -m g:4000:r,o::- acl", 0, "")
	relative.run("stat ann/mode ann/acl ann/dir/f", 0, "") // this recalls the changes; a look into a snapshot does not

	for _, role := range []string{"admin", "user"} { // with the second, root is squashed
		ctlOK(t, desktop, "peer", "role", laptop.Name(), role)
		root := shellUser{t: t, programs: programs, peer: laptop, groups: []uint32{4001}}
		waitUntil(t, "the role applies", func() bool {
			return (root.run("cat .snapshots/s/ann/mode || true", 0, "") == "text\n") == (role == "admin")
		})

		for _, file := range []string{"mode", "acl", "dir/f"} {
			relative.run("cat .snapshots/s/ann/"+file, 0, "text")
			guest.run("cat .snapshots/s/ann/"+file, 1, accessDenied)
		}
	}
}

// Only those learn it who could also ask each file.
func TestSnapshotDirectoriesTellWhetherFilesHaveACLs(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	harness.NeedProgram(t, "python3", "python3")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	ask := func(path string) string { return pythonOS(`getxattr("` + path + `", "user.dfs.file_acls")`) }

	harness.Shell(t, p.Mount, `chmod 755 ../../..; umask 022; mkdir -p plain/sub marked closed
		mkdir -m 744 unsearchable; touch plain/f marked/f; mkfifo marked/pipe
		setfacl -m u:7:r plain/sub marked/pipe`)
	takeSnapshot(t, p, "", "s")
	harness.Shell(t, p.Mount, `setfacl -b marked/pipe; setfacl -m u:7:r plain/f; chmod 700 closed`)

	bob.run(ask(".snapshots/s/plain"), 0, "b'0'")
	bob.run(ask(".snapshots/s/marked"), 0, "b'1'")
	bob.run(ask(".snapshots/s/closed"), 1, accessDenied)
	bob.run(ask(".snapshots/s/unsearchable"), 1, accessDenied)
	bob.run(ask(".snapshots/s/plain/f"), 1, "No data available")
	bob.run(ask("plain"), 1, "No data available")
}

// The trash is emptied, so that only the tombstones know what has become of the files.
func TestDeletedFilesStayClosedInSnapshots(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{})
	ann := shellUser{t: t, programs: programs, peer: c.Peer(1), id: 3000}
	bobs := []shellUser{
		{t: t, programs: programs, peer: c.Peer(1), id: 3001},
		{t: t, programs: programs, peer: c.Peer(2), id: 3001},
	}
	const inSnapshot = "cd .snapshots/s/ann; "
	changes := map[string]string{
		"chmod":     "chmod 600 chmod; rm chmod",
		"acl":       "setfacl -m u:3001:- acl; rm acl",
		"moved":     "mv moved private; rm private/moved",
		"edited":    "mv edited private; sed -i s/S/s/ private/edited",
		"saved":     "sed -i s/S/s/ saved; sed -i s/E/e/ saved; mv saved private",
		"aside":     "mv aside aside~; echo new >aside; rm aside~; mv aside private",
		"installed": "install -m 644 public installed; mv installed private",
		"gone":      "mkdir -m 700 p; mv gone p; rm -r p",
		"dir/f":     "chmod 700 dir; rm -r dir",
	}

	harness.Shell(t, ann.peer.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 ann; install -d -o 3001 bob`)
	ann.run(`umask 022; cd ann; mkdir dir tree; mkdir -m 700 private; ln -s SECRET link
		echo SECRET | tee chmod acl moved edited saved aside installed gone dir/f
		echo public | tee public deleted replaced tree/f`, 0, "")
	takeSnapshot(t, ann.peer, "", "s")

	for file, change := range changes {
		for _, bob := range bobs {
			bob.run(inSnapshot+"cat "+file, 0, "SECRET")
		}
		ann.run("umask 022; cd ann; "+change, 0, "")
		bobs[0].run(inSnapshot+"cat "+file, 1, accessDenied)
	}
	bobs[1].run(inSnapshot+"readlink -v link", 0, "SECRET")
	ann.run("cd ann; ln -sf other link; mv link private; sed -i s/p/P/ replaced; rm -r deleted tree", 0, "")
	harness.Shell(t, bobs[1].peer.Mount, "ls -lR ann") // this recalls Ann's changes
	ctlOK(t, ann.peer, "trash", "empty", "--yes")

	for _, bob := range bobs {
		for file := range changes {
			bob.run(inSnapshot+"cat "+file, 1, accessDenied)
			bob.run("! dfsctl restore --to bob ann/"+file, 0, "")
			bob.run("! dfsctl snapshot restore --to bob/copy ann/"+file+" s", 0, "")
			ann.run(inSnapshot+"cat "+file, 0, "SECRET")
		}
		bob.run(inSnapshot+"readlink -v link", 1, accessDenied)
		bob.run(inSnapshot+"ls dir", 2, accessDenied)
		bob.run(inSnapshot+"cat deleted replaced tree/f", 0, "public\npublic\npublic\n")
		bob.run("grep -rs SECRET bob .snapshots/s | wc -l | grep -x 0", 0, "")
	}
}

func TestMembersUndoMoveOutOfSharedFolderFromSnapshot(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000, groups: []uint32{4000}}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001, groups: []uint32{4000}}
	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 700 -o 3000 ann; mkdir family`)
	shellUser{t: t, programs: programs, peer: p}.run("dfsctl shared add family --group 4000 --yes", 0, "")
	ann.run("umask 077; echo holiday >family/photo", 0, "")
	takeSnapshot(t, p, "", "s")

	ann.run("mv family/photo ann", 0, "")
	ctlOK(t, p, "trash", "empty", "--yes")

	bob.run("dfsctl restore family/photo; cat family/photo", 0, "holiday")
}
