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

// desk is a Windows peer with the drive X:, beside two Linux peers.
type desk struct {
	standIn
	windows *wine.Peer
	linux   []*harness.Peer
	person  bool // the drive is mounted as the team's owner
}

// Users and groups on Linux.
const (
	teamOwner, teamGroup = 1000, 100 // of the directory Team
	colleague            = 1001
	family               = 2000 // a further group of both users
)

var lastYear = time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC)

func TestWindowsDrive(t *testing.T) { playAtDesk(t, false) }

func TestWindowsDriveOfAPerson(t *testing.T) { playAtDesk(t, true) }

func playAtDesk(t *testing.T, person bool) {
	flags := []string{"--mount", "X:", "--cut-off-after", "5s"}
	access := desk.access
	if person {
		flags = append(flags, "--mount-as", fmt.Sprintf("%d:%d,%d", teamOwner, teamGroup, family))
		access = desk.accessOfPerson
	}

	wine.Program(t, "dfsd") // build before the cluster runs
	c := harness.Start(t, 2, harness.Options{Copies: 2})
	d := desk{windows: wine.NewPeer(t, "windows"), linux: c.Peers(), person: person}
	d.standIn = newStandIn(t, d.windows)
	d.windows.Env = append(d.windows.Env, "DFS_MOUNT_USER="+aliceSID)
	d.windows.Join(c.Peer(1).Token(), flags...)
	d.must(os.Mkdir(d.at("Team"), 0o755))
	d.must(os.Chown(d.at("Team"), teamOwner, teamGroup))

	for _, play := range []struct {
		name string
		run  func(desk)
	}{
		{"who has access", access},
		{"Explorer", desk.explorer},
		{"Explorer refreshes", desk.refreshes},
		{"copy", desk.copies},
		{"an office program saves", desk.saves},
		{"a program starts", desk.starts},
		{"read-only files", desk.protects},
		{"symbolic links", desk.links},
		{"appending", desk.appends},
		{"reading and appending", desk.readsAndAppends},
		{"write-through", desk.writesThrough},
		{"mapped pages", desk.writesPages},
		{"rename keeps a new target", desk.keepsTarget},
		{"open files that moved", desk.followsHandles},
		{"a move into a shared folder", desk.movesIntoShared},
		{"another's read-only file", desk.deletesProtected},
		{"no Recycle Bin", desk.refusesRecycleBin},
		{"snapshots", desk.keepsSnapshots},
		{"the role user", desk.squashes},
		{"the end of the volume", desk.ends},
		{"a refused mount", desk.refusedMount},
		{"the beginning of the volume", desk.begins},
		{"modes as access lists", desk.withoutAccessList},
		{"no majority", desk.withoutMajority},
	} {
		t.Run(play.name, func(t *testing.T) {
			d := d
			d.t = t
			play.run(d)
		})
	}
}

// at returns a path in the first Linux mount.
func (d desk) at(name string) string { return d.linux[0].Path(name) }

// onLinux writes a file that Windows may change.
func (d desk) onLinux(name, text string) {
	d.t.Helper()
	d.must(os.WriteFile(d.at(name), []byte(text), 0o644))
	d.giveToPerson(name)
}

// giveToPerson does nothing without a person, because Windows may then change root's files, too.
func (d desk) giveToPerson(name string) {
	d.t.Helper()
	if d.person {
		d.must(os.Chown(d.at(name), teamOwner, teamGroup))
	}
}

// byColleague writes a file of another user, with the family as its group.
func (d desk) byColleague(name, text string, mode fs.FileMode) {
	d.t.Helper()
	d.must(os.WriteFile(d.at(name), []byte(text), 0o600))
	d.must(os.Chown(d.at(name), colleague, family))
	d.must(os.Chmod(d.at(name), mode))
}

// shows checks a file's contents on all Linux mounts.
func (d desk) shows(name, want string) {
	d.t.Helper()
	for _, p := range d.linux {
		if got, err := os.ReadFile(p.Path(name)); err != nil || string(got) != want {
			d.t.Errorf("%s on %s: %.40q (%d bytes), %v; want %.40q", name, p.Name(), got, len(got), err, want)
		}
	}
}

// has checks the mode of something that belongs to the team's owner.
func (d desk) has(name string, mode fs.FileMode) fs.FileInfo {
	d.t.Helper()
	return d.belongs(name, teamOwner, teamGroup, mode)
}

func (d desk) belongs(name string, uid, gid uint32, mode fs.FileMode) fs.FileInfo {
	d.t.Helper()
	info, err := os.Stat(d.at(name))
	d.must(err)
	if st := info.Sys().(*syscall.Stat_t); info.Mode().Perm() != mode || st.Uid != uid || st.Gid != gid {
		d.t.Errorf("%s: %v of %d:%d, want %v of %d:%d", name, info.Mode(), st.Uid, st.Gid, mode, uid, gid)
	}
	return info
}

// lists checks the names in a directory on all mounts.
func (d desk) lists(dir string, want ...string) {
	d.t.Helper()
	h := d.open("/"+dir, readData)
	defer h.close()
	all := [][]string{slices.Sorted(slices.Values(h.do("list")))}
	for _, p := range d.linux {
		entries, err := os.ReadDir(p.Path(dir))
		d.must(err)
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		all = append(all, names)
	}
	if slices.ContainsFunc(all, func(names []string) bool { return !slices.Equal(names, want) }) {
		d.t.Errorf("%s on Windows and Linux: %q, want %q", dir, all, want)
	}
}

func (d desk) access() {
	d.copyFile("/alice.txt", "a", lastYear)
	d.as(administrator).copyFile("/administrator.txt", "b", lastYear)
	d.shows("alice.txt", "a")
	d.shows("administrator.txt", "b")
	for _, stranger := range []string{bob, anonymous} {
		d.as(stranger).refuses(denied, "/", "open", readData)
		d.as(stranger).refuses(denied, "/alice.txt", "open", genericRead)
		d.as(stranger).refuses(denied, "/alice.txt", "open", remove)
		d.as(stranger).refuses(denied, "/bob.txt", "create", genericWrite)
	}
}

// accessOfPerson shows that the person's rights bind an administrator, too.
func (d desk) accessOfPerson() {
	d.must(os.Chmod(d.at(""), 0o755))
	d.byColleague("diary", "private", 0o600)
	d.byColleague("letterbox", "private", 0o620)
	d.byColleague("news", "for the family", 0o440)
	for _, caller := range []standIn{d.as(alice), d.as(administrator)} {
		caller.refuses(denied, "/new", "create", genericWrite)
		caller.refuses(denied, "/diary", "open", genericRead)
		caller.deleteFile(denied, "/diary")
		caller.open("/letterbox", appendData).close()
		caller.refuses(denied, "/letterbox", "open", readData|appendData)
		caller.setAttributes(notOwner, "/news", normal)
		if got := caller.read("/news", genericRead); got != "for the family" {
			d.t.Errorf("the file of a further group holds %q", got)
		}
	}
	d.as(bob).refuses(denied, "/news", "open", genericRead)
}

func (d desk) explorer() {
	root := d.open("/", readData)
	defer root.close()
	if got := root.do("volume"); got[1] == "" || got[2] != "has room" {
		d.t.Errorf("the volume: %q", got)
	}
	d.refuses(notFound, "/Team/desktop.ini", "open", genericRead)
	d.createDirectory("/team/New folder")
	d.moveFile("rename", "/Team/New folder", "/Team/Übersicht")
	d.createFile("/TEAM/übersicht/New Text Document.txt", "create", genericWrite, 0, normal).close()
	d.moveFile("rename", "/Team/Übersicht/New Text Document.txt", "/Team/Übersicht/notes.txt")
	d.moveFile("rename", "/Team/Übersicht/notes.txt", "/Team/Übersicht/Notes.txt")
	d.lists("Team/Übersicht", "Notes.txt")
	d.has("Team/Übersicht", 0o755)
	d.has("Team/Übersicht/Notes.txt", 0o644)

	team := d.open("/Team", readData)
	defer team.close()
	if got := team.do("find", "übersicht"); got[0] != "Übersicht" {
		d.t.Errorf("the folder is listed as %q", got)
	}
	d.deleteFile(notEmpty, "/Team/Übersicht")
	d.deleteFile(0, "/Team/Übersicht/NOTES.TXT")
	d.deleteFile(0, "/Team/Übersicht")
	d.lists("Team")
}

func (d desk) refreshes() {
	const dir = "Team/My Pictures/Größe"
	d.must(os.MkdirAll(d.at(dir), 0o755))
	d.giveToPerson(dir)
	d.onLinux(dir+"/Old.jpg", "old")
	window := d.open("/"+dir, readData)
	defer window.close()
	window.do("watch")
	window.do("list")

	d.onLinux(dir+"/Old.jpg", "edited") // Windows has only listed this file
	window.hears("modified Old.jpg")
	d.onLinux(dir+"/New.jpg", "new")
	window.hears("added New.jpg")
	d.must(os.Mkdir(d.at(dir+"/More"), 0o755))
	window.hears("added More")
	d.must(os.Remove(d.at(dir + "/Old.jpg")))
	window.hears("removed Old.jpg")
	d.copyFile("/"+dir+"/Local.jpg", "local", lastYear)
	window.hears("added Local.jpg")
	d.lists(dir, "Local.jpg", "More", "New.jpg")
}

func (d desk) copies() {
	film := make([]byte, 1<<20+123)
	rand.NewChaCha8([32]byte{}).Read(film)
	for _, text := range []string{string(film), "a shorter one"} {
		d.copyFile("/Team/Film.mkv", text, lastYear)
		d.shows("Team/Film.mkv", text)
		if got := d.has("Team/Film.mkv", 0o644).ModTime(); !got.Equal(lastYear) {
			d.t.Errorf("the copy was written at %v, want %v", got, lastYear)
		}
	}
	d.onLinux("Team/Back.mkv", string(film))
	if d.read("/team/back.mkv", genericRead) != string(film) {
		d.t.Error("the file from Linux has other bytes on Windows")
	}
}

// saves plays Word: an owner file, a temporary file, ReplaceFile's copy of the access list, and two renames.
func (d desk) saves() {
	d.createDirectory("/Team/Shared")
	d.must(os.Chmod(d.at("Team/Shared"), 0o775))
	d.byColleague("Team/Shared/Report.docx", "first", 0o660)

	owner := d.createFile("/Team/Shared/~$Report.docx", "overwrite", genericWrite|remove, deleteOnClose, hidden)
	owner.write(0, "alice")
	if d.person {
		d.has("Team/Shared/~$Report.docx", 0o644)
	} else {
		d.has("Team/Shared/~$Report.docx", 0o664)
	}

	for _, text := range []string{"second", "third"} {
		draft := d.createFile("/Team/Shared/~WRD0001.tmp", "create", genericRead|genericWrite, 0, normal)
		draft.write(0, text)
		draft.do("flush")
		draft.close()
		draft = d.open("/Team/Shared/~WRD0001.tmp", genericRead|genericWrite|remove|writeSecurity)
		draft.do("secure")
		draft.do("basic", archive, 0)
		d.moveFile("replace", "/Team/Shared/Report.docx", "/Team/Shared/~WRL0002.tmp")
		draft.rename("replace", "/Team/Shared/Report.docx")
		draft.close()
		d.deleteFile(0, "/Team/Shared/~WRL0002.tmp")
		d.shows("Team/Shared/Report.docx", text)
	}

	owner.close()
	d.lists("Team/Shared", "Report.docx")
	d.belongs("Team/Shared/Report.docx", colleague, family, 0o660)
}

func (d desk) starts() {
	d.copyFile("/Team/Setup.exe", "MZ from Windows", lastYear)
	d.has("Team/Setup.exe", 0o644)
	d.onLinux("Team/Tool.exe", "MZ from Linux")
	for _, name := range []string{"Setup.exe", "Tool.exe"} {
		if got := d.read("/Team/"+name, execute|readData|readAttributes); !strings.HasPrefix(got, "MZ from") {
			d.t.Errorf("%s holds %q", name, got)
		}
	}
	if got, _ := d.send("volume", 0)(); got[0] != "NTFS" {
		d.t.Errorf("no program can be started as administrator from the file system %q", got[0])
	}
}

func (d desk) protects() {
	d.copyFile("/Team/Final.txt", "final", lastYear)
	d.must(os.Chmod(d.at("Team/Final.txt"), 0o444))
	d.refuses(denied, "/Team/Final.txt", "overwrite", genericWrite)
	d.deleteFile(cannotDelete, "/Team/Final.txt")
	d.shows("Team/Final.txt", "final")
	h := d.open("/Team/Final.txt", writeAttributes)
	defer h.close()
	h.do("basic", readOnly|hidden, 0)
	d.has("Team/Final.txt", 0o444)
	h.do("basic", normal, 0)
	d.has("Team/Final.txt", 0o644)
}

func (d desk) links() {
	d.must(os.Symlink("Team", d.at("Link")))
	d.refuses(reparse, "/link/any/where.txt", "open", genericRead)
	d.refuses(reparse, "/link/new.txt", "create", genericWrite)
}

// appends lets Linux append after WinFsp has read the size.
func (d desk) appends() {
	d.onLinux("Team/log", "1")
	h := d.open("/Team/log", appendData)
	var reply func() ([]string, int)
	d.during("write", func() { reply = h.send("write", h.number, -1, hex.EncodeToString([]byte("W"))) }, func() {
		f, err := os.OpenFile(d.at("Team/log"), os.O_WRONLY|os.O_APPEND, 0)
		d.must(err)
		_, err = f.WriteString("L")
		d.must(errors.Join(err, f.Close()))
	})
	if _, result := reply(); result != 0 {
		d.t.Errorf("append: result %d", result)
	}
	h.close()
	d.shows("Team/log", "1LW")
}

// readsAndAppends opens a file as Go does for O_RDWR|O_APPEND.
func (d desk) readsAndAppends() {
	d.onLinux("Team/history", "1")
	h := d.open("/Team/history", genericRead|appendData)
	defer h.close()
	h.write(-1, "2")
	if got := h.do("read", 0)[0]; got != hex.EncodeToString([]byte("12")) {
		d.t.Errorf("read the bytes %s", got)
	}
}

func (d desk) writesThrough() {
	d.onLinux("Team/database", "old")
	h := d.createFile("/Team/database", "open", genericRead|genericWrite, writeThrough, 0)
	defer h.close()
	h.write(0, "new")
	d.shows("Team/database", "new")
}

// writesPages plays the kernel, which writes a program's pages through the handle of a reader that mapped them first.
func (d desk) writesPages() {
	d.onLinux("Team/mapped", "old")
	reader := d.open("/Team/mapped", genericRead)
	writer := d.open("/Team/mapped", genericRead|genericWrite)
	defer reader.close()
	reader.write(0, "new")
	writer.close()
	d.shows("Team/mapped", "new")
}

// keepsTarget lets Linux create the target after WinFsp has looked for it.
func (d desk) keepsTarget() {
	d.onLinux("Team/mine", "mine")
	h, dir := d.open("/Team/mine", remove), d.open("/Team", readAttributes)
	defer h.close()
	defer dir.close()
	var reply func() ([]string, int)
	d.during("rename", func() { reply = h.send("rename", h.number, dir.number, "target") },
		func() { d.onLinux("Team/target", "theirs") })
	if _, result := reply(); result != collision {
		d.t.Errorf("rename: result %d, want a collision", result)
	}
	d.shows("Team/target", "theirs")
	h.do("replace", dir.number, "target")
	d.shows("Team/target", "mine")
}

func (d desk) followsHandles() {
	d.createDirectory("/Team/Moves")
	h := d.createFile("/Team/Moves/a", "create", genericWrite|remove, 0, 0)
	h.rename("rename", "/Team/Moves/b")
	d.onLinux("Team/Moves/a", "another")
	h.do("basic", -1, lastYear.Unix())
	if got := d.has("Team/Moves/b", 0o644).ModTime(); !got.Equal(lastYear) {
		d.t.Errorf("the renamed file was written at %v, want %v", got, lastYear)
	}

	scanner := d.open("/Team/Moves/a", genericRead)
	h.do("delete")
	h.close()
	scanner.close()
	d.lists("Team/Moves", "a")

	h = d.createFile("/Team/Moves/a", "open", genericRead, deleteOnClose, 0)
	d.onLinux("Team/Moves/c", "the only copy")
	d.must(os.Rename(d.at("Team/Moves/c"), d.at("Team/Moves/a")))
	h.close()
	d.shows("Team/Moves/a", "the only copy")
}

func (d desk) keepsSnapshots() {
	d.onLinux("Team/kept", "kept")
	if out, code := d.linux[0].Ctl("snapshot", "create", d.at("Team"), "before"); code != 0 {
		d.t.Fatalf("dfsctl snapshot create: exit code %d: %s", code, out)
	}
	d.deleteFile(writeProtected, "/Team/.snapshots/before/kept")
}

func (d desk) squashes() {
	d.must(os.WriteFile(d.at("secret"), []byte("root's"), 0o600))
	d.must(os.WriteFile(d.at("public"), []byte("root's"), 0o644))
	role := func(name string) {
		if out, code := d.linux[0].Ctl("peer", "role", "windows", name); code != 0 {
			d.t.Fatalf("dfsctl peer role: exit code %d: %s", code, out)
		}
		d.until("the peer has the role "+name, func() bool {
			if d.person { // no role lets a person read the secret
				return slices.ContainsFunc(d.windows.Status().Peers, func(p admin.PeerStatus) bool {
					return p.Name == d.windows.Name && p.Role == name
				})
			}
			h, result := d.try("/secret", "open", genericRead, 0, 0)
			if result == 0 {
				h.close()
			}
			return (result == denied) == (name != "admin")
		})
	}

	role("user")
	defer role("admin")
	d.refuses(denied, "/secret", "open", genericRead)
	d.refuses(denied, "/public", "open", genericWrite)
	d.deleteFile(denied, "/public")
	d.copyFile("/Team/By a user.txt", "text", lastYear)
	d.shows("Team/By a user.txt", "text")
}
