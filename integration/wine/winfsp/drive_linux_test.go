package winfsp

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/integration/wine"
)

func TestMain(m *testing.M) { wine.Main(m) }

// driveFixture is a Windows peer with the drive X:, beside two Linux peers.
type driveFixture struct {
	fakeWinFsp
	windows       *wine.Peer
	linux         []*harness.Peer
	mountedAsUser bool // the drive is mounted as the team's owner
}

// Users and groups on Linux.
const (
	teamOwner, teamGroup = 1000, 100 // of the directory Team
	colleague            = 1001
	familyGroup          = 2000 // a further group of both users
)

var oldTime = time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC)

func TestWindowsDriveServesFileOperations(t *testing.T) { runDriveScenarios(t, false) }

func TestWindowsDriveMountedAsUserServesOperations(t *testing.T) { runDriveScenarios(t, true) }

func runDriveScenarios(t *testing.T, mountedAsUser bool) {
	flags := []string{"--mount", "X:", "--cut-off-after", "5s"}
	checkAccess := driveFixture.checkAccess
	if mountedAsUser {
		flags = append(flags, "--mount-as", fmt.Sprintf("%d:%d,%d", teamOwner, teamGroup, familyGroup))
		checkAccess = driveFixture.checkAccessAsUser
	}

	wine.Program(t, "dfsd") // build before the cluster runs
	c := harness.Start(t, 2, harness.Options{Copies: 2})
	d := driveFixture{windows: wine.NewPeer(t, "windows"), linux: c.Peers(), mountedAsUser: mountedAsUser}
	d.fakeWinFsp = newFakeWinFsp(t, d.windows)
	d.windows.Env = append(d.windows.Env, "DFS_MOUNT_USER="+aliceSID)
	d.windows.Join(c.Peer(1).Token(), flags...)
	d.must(os.Mkdir(d.linuxPath("Team"), 0o755))
	d.must(os.Chown(d.linuxPath("Team"), teamOwner, teamGroup))

	for _, scenario := range []struct {
		name string
		run  func(driveFixture)
	}{
		{"who has access", checkAccess},
		{"Explorer", driveFixture.checkExplorerOperations},
		{"Explorer refreshes", driveFixture.checkChangeNotifications},
		{"copy", driveFixture.checkCopy},
		{"an office program saves", driveFixture.checkOfficeSave},
		{"a program starts", driveFixture.checkProgramStart},
		{"read-only files", driveFixture.checkReadOnlyFiles},
		{"symbolic links", driveFixture.checkSymlinks},
		{"appending", driveFixture.checkConcurrentAppend},
		{"reading and appending", driveFixture.checkReadAndAppend},
		{"write-through", driveFixture.checkWriteThrough},
		{"mapped pages", driveFixture.checkMappedWrite},
		{"rename keeps a new target", driveFixture.checkRenameKeepsNewTarget},
		{"open files that moved", driveFixture.checkHandlesFollowRenames},
		{"a move into a shared folder", driveFixture.checkMoveIntoSharedFolder},
		{"another's read-only file", driveFixture.checkDeleteReadOnlyFile},
		{"no Recycle Bin", driveFixture.checkRecycleBinRefused},
		{"snapshots", driveFixture.checkSnapshotsAreReadOnly},
		{"the role user", driveFixture.checkRootSquash},
		{"the end of the volume", driveFixture.checkVolumeShutdown},
		{"a refused mount", driveFixture.checkRefusedMount},
		{"the beginning of the volume", driveFixture.checkVolumeStartup},
		{"modes as access lists", driveFixture.checkWithoutAccessList},
		{"no majority", driveFixture.checkWithoutMajority},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			d := d
			d.t = t
			scenario.run(d)
		})
	}
}

// linuxPath returns a path in the first Linux mount.
func (d driveFixture) linuxPath(name string) string { return d.linux[0].Path(name) }

// writeOnLinux writes a file that Windows may change.
func (d driveFixture) writeOnLinux(name, text string) {
	d.t.Helper()
	d.must(os.WriteFile(d.linuxPath(name), []byte(text), 0o644))
	d.chownToMountUser(name)
}

// chownToMountUser does nothing unless the drive is mounted as a user: Windows may otherwise change root's files, too.
func (d driveFixture) chownToMountUser(name string) {
	d.t.Helper()
	if d.mountedAsUser {
		d.must(os.Chown(d.linuxPath(name), teamOwner, teamGroup))
	}
}

// writeAsColleague writes a file of another user, with the family as its group.
func (d driveFixture) writeAsColleague(name, text string, mode fs.FileMode) {
	d.t.Helper()
	d.must(os.WriteFile(d.linuxPath(name), []byte(text), 0o600))
	d.must(os.Chown(d.linuxPath(name), colleague, familyGroup))
	d.must(os.Chmod(d.linuxPath(name), mode))
}

// checkContent checks a file's contents on all Linux mounts.
func (d driveFixture) checkContent(name, want string) {
	d.t.Helper()
	for _, p := range d.linux {
		if got, err := os.ReadFile(p.Path(name)); err != nil || string(got) != want {
			d.t.Errorf("%s on %s: %.40q (%d bytes), %v; want %.40q", name, p.Name(), got, len(got), err, want)
		}
	}
}

// checkMode checks the mode of something that belongs to the team's owner.
func (d driveFixture) checkMode(name string, mode fs.FileMode) fs.FileInfo {
	d.t.Helper()
	return d.checkOwnerAndMode(name, teamOwner, teamGroup, mode)
}

func (d driveFixture) checkOwnerAndMode(name string, uid, gid uint32, mode fs.FileMode) fs.FileInfo {
	d.t.Helper()
	info, err := os.Stat(d.linuxPath(name))
	d.must(err)
	if st := info.Sys().(*syscall.Stat_t); info.Mode().Perm() != mode || st.Uid != uid || st.Gid != gid {
		d.t.Errorf("%s: %v of %d:%d, want %v of %d:%d", name, info.Mode(), st.Uid, st.Gid, mode, uid, gid)
	}
	return info
}

// checkListing checks the names in a directory on all mounts.
func (d driveFixture) checkListing(dir string, want ...string) {
	d.t.Helper()
	h := d.open("/"+dir, readData)
	defer h.close()
	listings := [][]string{slices.Sorted(slices.Values(h.mustSend("list")))}
	for _, p := range d.linux {
		entries, err := os.ReadDir(p.Path(dir))
		d.must(err)
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		listings = append(listings, names)
	}
	if slices.ContainsFunc(listings, func(names []string) bool { return !slices.Equal(names, want) }) {
		d.t.Errorf("%s on Windows and Linux: %q, want %q", dir, listings, want)
	}
}

func (d driveFixture) checkAccess() {
	d.copyFile("/alice.txt", "a", oldTime)
	d.asCaller(administrator).copyFile("/administrator.txt", "b", oldTime)
	d.checkContent("alice.txt", "a")
	d.checkContent("administrator.txt", "b")
	for _, stranger := range []string{bob, anonymous} {
		d.asCaller(stranger).checkOpenFails(resultDenied, "/", "open", readData)
		d.asCaller(stranger).checkOpenFails(resultDenied, "/alice.txt", "open", genericRead)
		d.asCaller(stranger).checkOpenFails(resultDenied, "/alice.txt", "open", deleteAccess)
		d.asCaller(stranger).checkOpenFails(resultDenied, "/bob.txt", "create", genericWrite)
	}
}

// checkAccessAsUser shows that the rights of the mount's user bind an administrator, too.
func (d driveFixture) checkAccessAsUser() {
	d.must(os.Chmod(d.linuxPath(""), 0o755))
	d.writeAsColleague("diary", "private", 0o600)
	d.writeAsColleague("letterbox", "private", 0o620)
	d.writeAsColleague("news", "for the family", 0o440)
	for _, caller := range []fakeWinFsp{d.asCaller(alice), d.asCaller(administrator)} {
		caller.checkOpenFails(resultDenied, "/new", "create", genericWrite)
		caller.checkOpenFails(resultDenied, "/diary", "open", genericRead)
		caller.deleteFile(resultDenied, "/diary")
		caller.open("/letterbox", appendData).close()
		caller.checkOpenFails(resultDenied, "/letterbox", "open", readData|appendData)
		caller.setAttributes(resultNotOwner, "/news", normal)
		if got := caller.read("/news", genericRead); got != "for the family" {
			d.t.Errorf("the file of a further group holds %q", got)
		}
	}
	d.asCaller(bob).checkOpenFails(resultDenied, "/news", "open", genericRead)
}

func (d driveFixture) checkExplorerOperations() {
	root := d.open("/", readData)
	defer root.close()
	if got := root.mustSend("volume"); got[1] == "" || got[2] != "has room" {
		d.t.Errorf("the volume: %q", got)
	}

	d.checkOpenFails(resultNotFound, "/Team/desktop.ini", "open", genericRead)
	d.createDirectory("/team/New folder")
	d.moveFile("rename", "/Team/New folder", "/Team/Übersicht")
	d.createFile("/TEAM/übersicht/New Text Document.txt", "create", genericWrite, 0, normal).close()
	d.moveFile("rename", "/Team/Übersicht/New Text Document.txt", "/Team/Übersicht/notes.txt")
	d.moveFile("rename", "/Team/Übersicht/notes.txt", "/Team/Übersicht/Notes.txt")
	d.checkListing("Team/Übersicht", "Notes.txt")
	d.checkMode("Team/Übersicht", 0o755)
	d.checkMode("Team/Übersicht/Notes.txt", 0o644)

	team := d.open("/Team", readData)
	defer team.close()
	if got := team.mustSend("find", "übersicht"); got[0] != "Übersicht" {
		d.t.Errorf("the folder is listed as %q", got)
	}

	d.deleteFile(resultNotEmpty, "/Team/Übersicht")
	d.deleteFile(0, "/Team/Übersicht/NOTES.TXT")
	d.deleteFile(0, "/Team/Übersicht")
	d.checkListing("Team")
}

func (d driveFixture) checkChangeNotifications() {
	const dir = "Team/My Pictures/Größe"
	d.must(os.MkdirAll(d.linuxPath(dir), 0o755))
	d.chownToMountUser(dir)
	d.writeOnLinux(dir+"/Old.jpg", "old")
	window := d.open("/"+dir, readData)
	defer window.close()
	window.mustSend("watch")
	window.mustSend("list")

	d.writeOnLinux(dir+"/Old.jpg", "edited") // Windows has only listed this file
	window.waitForChange("modified Old.jpg")
	d.writeOnLinux(dir+"/New.jpg", "new")
	window.waitForChange("added New.jpg")

	d.must(os.Mkdir(d.linuxPath(dir+"/More"), 0o755))
	window.waitForChange("added More")
	d.must(os.Remove(d.linuxPath(dir + "/Old.jpg")))
	window.waitForChange("removed Old.jpg")
	d.copyFile("/"+dir+"/Local.jpg", "local", oldTime)
	window.waitForChange("added Local.jpg")
	d.checkListing(dir, "Local.jpg", "More", "New.jpg")
}

func (d driveFixture) checkCopy() {
	film := make([]byte, 1<<20+123)
	rand.NewChaCha8([32]byte{}).Read(film)
	for _, text := range []string{string(film), "a shorter one"} {
		d.copyFile("/Team/Film.mkv", text, oldTime)
		d.checkContent("Team/Film.mkv", text)
		if got := d.checkMode("Team/Film.mkv", 0o644).ModTime(); !got.Equal(oldTime) {
			d.t.Errorf("the copy was written at %v, want %v", got, oldTime)
		}
	}

	d.writeOnLinux("Team/Back.mkv", string(film))
	if d.read("/team/back.mkv", genericRead) != string(film) {
		d.t.Error("the file from Linux has other bytes on Windows")
	}
}

// checkOfficeSave imitates Word: an owner file, a temporary file, ReplaceFile's copy of the access list, and two
// renames.
func (d driveFixture) checkOfficeSave() {
	d.createDirectory("/Team/Shared")
	d.must(os.Chmod(d.linuxPath("Team/Shared"), 0o775))
	d.writeAsColleague("Team/Shared/Report.docx", "first", 0o660)

	ownerFile := d.createFile("/Team/Shared/~$Report.docx", "overwrite", genericWrite|deleteAccess, deleteOnClose,
		hidden)
	ownerFile.write(0, "alice")
	if d.mountedAsUser {
		d.checkMode("Team/Shared/~$Report.docx", 0o644)
	} else {
		d.checkMode("Team/Shared/~$Report.docx", 0o664)
	}

	for _, text := range []string{"second", "third"} {
		draft := d.createFile("/Team/Shared/~WRD0001.tmp", "create", genericRead|genericWrite, 0, normal)
		draft.write(0, text)
		draft.mustSend("flush")
		draft.close()
		draft = d.open("/Team/Shared/~WRD0001.tmp", genericRead|genericWrite|deleteAccess|writeSecurity)
		draft.mustSend("secure")
		draft.mustSend("basic", archive, 0)
		d.moveFile("replace", "/Team/Shared/Report.docx", "/Team/Shared/~WRL0002.tmp")
		draft.rename("replace", "/Team/Shared/Report.docx")
		draft.close()
		d.deleteFile(0, "/Team/Shared/~WRL0002.tmp")
		d.checkContent("Team/Shared/Report.docx", text)
	}

	ownerFile.close()
	d.checkListing("Team/Shared", "Report.docx")
	d.checkOwnerAndMode("Team/Shared/Report.docx", colleague, familyGroup, 0o660)
}

func (d driveFixture) checkProgramStart() {
	d.copyFile("/Team/Setup.exe", "MZ from Windows", oldTime)
	d.checkMode("Team/Setup.exe", 0o644)
	d.writeOnLinux("Team/Tool.exe", "MZ from Linux")
	for _, name := range []string{"Setup.exe", "Tool.exe"} {
		if got := d.read("/Team/"+name, execute|readData|readAttributes); !strings.HasPrefix(got, "MZ from") {
			d.t.Errorf("%s holds %q", name, got)
		}
	}
	if got, _ := d.send("volume", 0)(); got[0] != "NTFS" {
		d.t.Errorf("no program can be started as administrator from the file system %q", got[0])
	}
}

func (d driveFixture) checkReadOnlyFiles() {
	d.copyFile("/Team/Final.txt", "final", oldTime)
	d.must(os.Chmod(d.linuxPath("Team/Final.txt"), 0o444))
	d.checkOpenFails(resultDenied, "/Team/Final.txt", "overwrite", genericWrite)
	d.deleteFile(resultCannotDelete, "/Team/Final.txt")
	d.checkContent("Team/Final.txt", "final")

	h := d.open("/Team/Final.txt", writeAttributes)
	defer h.close()
	h.mustSend("basic", readOnly|hidden, 0)
	d.checkMode("Team/Final.txt", 0o444)
	h.mustSend("basic", normal, 0)
	d.checkMode("Team/Final.txt", 0o644)
}

func (d driveFixture) checkSymlinks() {
	d.must(os.Symlink("Team", d.linuxPath("Link")))
	d.checkOpenFails(resultReparse, "/link/any/where.txt", "open", genericRead)
	d.checkOpenFails(resultReparse, "/link/new.txt", "create", genericWrite)
}

// checkConcurrentAppend lets Linux append after WinFsp has read the size.
func (d driveFixture) checkConcurrentAppend() {
	d.writeOnLinux("Team/log", "1")
	h := d.open("/Team/log", appendData)

	var awaitReply func() ([]string, int)
	d.duringStage("write", func() { awaitReply = h.send("write", h.number, -1, hex.EncodeToString([]byte("W"))) },
		func() {
			f, err := os.OpenFile(d.linuxPath("Team/log"), os.O_WRONLY|os.O_APPEND, 0)
			d.must(err)
			_, err = f.WriteString("L")
			d.must(errors.Join(err, f.Close()))
		})

	if _, result := awaitReply(); result != 0 {
		d.t.Errorf("append: result %d", result)
	}
	h.close()
	d.checkContent("Team/log", "1LW")
}

// checkReadAndAppend opens a file as Go does for O_RDWR|O_APPEND.
func (d driveFixture) checkReadAndAppend() {
	d.writeOnLinux("Team/history", "1")
	h := d.open("/Team/history", genericRead|appendData)
	defer h.close()
	h.write(-1, "2")
	if got := h.mustSend("read", 0)[0]; got != hex.EncodeToString([]byte("12")) {
		d.t.Errorf("read the bytes %s", got)
	}
}

func (d driveFixture) checkWriteThrough() {
	d.writeOnLinux("Team/database", "old")
	h := d.createFile("/Team/database", "open", genericRead|genericWrite, writeThrough, 0)
	defer h.close()
	h.write(0, "new")
	d.checkContent("Team/database", "new")
}

// checkMappedWrite imitates the kernel, which writes a program's pages through the handle of a reader that mapped them
// first.
func (d driveFixture) checkMappedWrite() {
	d.writeOnLinux("Team/mapped", "old")
	reader := d.open("/Team/mapped", genericRead)
	writer := d.open("/Team/mapped", genericRead|genericWrite)
	defer reader.close()
	reader.write(0, "new")
	writer.close()
	d.checkContent("Team/mapped", "new")
}

// checkRenameKeepsNewTarget lets Linux create the target after WinFsp has looked for it.
func (d driveFixture) checkRenameKeepsNewTarget() {
	d.writeOnLinux("Team/mine", "mine")
	h, dir := d.open("/Team/mine", deleteAccess), d.open("/Team", readAttributes)
	defer h.close()
	defer dir.close()

	var awaitReply func() ([]string, int)
	d.duringStage("rename", func() { awaitReply = h.send("rename", h.number, dir.number, "target") },
		func() { d.writeOnLinux("Team/target", "theirs") })
	if _, result := awaitReply(); result != resultCollision {
		d.t.Errorf("rename: result %d, want a collision", result)
	}

	d.checkContent("Team/target", "theirs")
	h.mustSend("replace", dir.number, "target")
	d.checkContent("Team/target", "mine")
}

func (d driveFixture) checkHandlesFollowRenames() {
	d.createDirectory("/Team/Moves")
	h := d.createFile("/Team/Moves/a", "create", genericWrite|deleteAccess, 0, 0)
	h.rename("rename", "/Team/Moves/b")
	d.writeOnLinux("Team/Moves/a", "another")
	h.mustSend("basic", -1, oldTime.Unix())
	if got := d.checkMode("Team/Moves/b", 0o644).ModTime(); !got.Equal(oldTime) {
		d.t.Errorf("the renamed file was written at %v, want %v", got, oldTime)
	}

	scanner := d.open("/Team/Moves/a", genericRead)
	h.mustSend("delete")
	h.close()
	scanner.close()
	d.checkListing("Team/Moves", "a")

	h = d.createFile("/Team/Moves/a", "open", genericRead, deleteOnClose, 0)
	d.writeOnLinux("Team/Moves/c", "the only copy")
	d.must(os.Rename(d.linuxPath("Team/Moves/c"), d.linuxPath("Team/Moves/a")))
	h.close()
	d.checkContent("Team/Moves/a", "the only copy")
}

func (d driveFixture) checkSnapshotsAreReadOnly() {
	d.writeOnLinux("Team/kept", "kept")
	if out, code := d.linux[0].Ctl("snapshot", "create", d.linuxPath("Team"), "before"); code != 0 {
		d.t.Fatalf("dfsctl snapshot create: exit code %d: %s", code, out)
	}
	d.deleteFile(resultWriteProtected, "/Team/.snapshots/before/kept")
}

func (d driveFixture) checkRootSquash() {
	d.must(os.WriteFile(d.linuxPath("secret"), []byte("root's"), 0o600))
	d.must(os.WriteFile(d.linuxPath("public"), []byte("root's"), 0o644))
	setRole := func(name string) {
		if out, code := d.linux[0].Ctl("peer", "role", "windows", name); code != 0 {
			d.t.Fatalf("dfsctl peer role: exit code %d: %s", code, out)
		}
		d.waitFor("the peer has the role "+name, func() bool {
			if d.mountedAsUser { // no role lets a person read the secret
				return slices.ContainsFunc(d.windows.Status().Peers, func(p admin.PeerStatus) bool {
					return p.Name == d.windows.Name && p.Role == name
				})
			}
			h, result := d.tryOpen("/secret", "open", genericRead, 0, 0)
			if result == 0 {
				h.close()
			}
			return (result == resultDenied) == (name != "admin")
		})
	}

	setRole("user")
	defer setRole("admin")
	d.checkOpenFails(resultDenied, "/secret", "open", genericRead)
	d.checkOpenFails(resultDenied, "/public", "open", genericWrite)
	d.deleteFile(resultDenied, "/public")
	d.copyFile("/Team/By a user.txt", "text", oldTime)
	d.checkContent("Team/By a user.txt", "text")
}
