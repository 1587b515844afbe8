package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// audience is a set of programs that watch one folder. They have a network of their own, so all ports are free.
type audience struct {
	t            *testing.T
	host         harness.Host
	home, folder string
}

// shell returns a command that runs in the home, with the folder as $0.
func (a audience) shell(lines string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", lines, a.folder)
	cmd.Dir, cmd.Env = a.home, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + a.home, "DISPLAY=:99",
		"DBUS_SESSION_BUS_ADDRESS=disabled:", "TMPDIR=" + a.home}
	return cmd
}

// start runs lines until the test ends. Their output goes to the file NAME.out.
func (a audience) start(name, lines string) {
	cmd := a.shell("exec >>" + name + ".out 2>&1; " + lines)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(a.t, a.host.Do(cmd.Start))
	a.t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if out, _ := os.ReadFile(filepath.Join(a.home, name+".out")); a.t.Failed() {
			a.t.Logf("%s:\n%s", name, out)
		}
	})
}

// await repeats lines until their output matches. Paths in the output become relative to the folder.
func (a audience) await(lines, pattern string) {
	a.t.Helper()
	var out []byte
	defer func() {
		if a.t.Failed() {
			a.t.Logf("it printed %q", out)
		}
	}()
	until(a.t, fmt.Sprintf("%s prints %q", lines, pattern), func() bool {
		err := a.host.Do(func() (err error) {
			out, err = a.shell(lines).CombinedOutput()
			return err
		})
		return err == nil && regexp.MustCompile(pattern).MatchString(strings.ReplaceAll(string(out), a.folder+"/", ""))
	})
}

// These print the names in pcmanfm's window, and the songs that MiniDLNA offers.
const (
	windowNames = `xdotool mousemove 500 400 click 1 key ctrl+a ctrl+c
		xclip -o -selection clipboard -target text/uri-list | tr -d '\r\0' | sed 's,.*/,,' | sort | xargs`
	dlnaSongs = `sqlite3 -readonly dlna/files.db 'select path, size from details where mime not null' | sort | xargs`
)

func (a audience) startMiniDLNA() {
	a.start("minidlna", `printf '%s\n' "media_dir=$0" "db_dir=$PWD/dlna" "log_dir=$PWD" network_interface=lo >dlna.conf
		echo $$ >dlna.process; exec minidlnad -S -f dlna.conf -P "$PWD/dlna.pid"`)
	a.await("cat /proc/$(cat dlna.process)/fdinfo/*", "inotify wd")
}

// startAudience returns when all programs watch the root of p's mount.
func startAudience(t *testing.T, p *harness.Peer) audience {
	a := audience{t, harness.Hosts(t, 1, nil)[0], t.TempDir(), p.Mount}
	must(t, os.Chmod(filepath.Dir(a.home), 0o755)) // also above the mounts
	harness.Shell(t, p.Mount, "echo text >open; chmod 666 open")

	share, code := p.Ctl("serve", "samba", p.Mount, "--print", "--user", "nobody", "--name", "music")
	if code != 0 {
		t.Fatal(share)
	}
	harness.ConfigureSamba(t, a.home, "nobody", share)

	a.start("smbd", isolatedSmbd(t)+
		` --foreground --no-process-group --configfile "$PWD/smb.conf" --log-basename "$PWD"`)
	a.start("Xvfb", "Xvfb $DISPLAY -screen 0 640x480x24 -nolock -noreset -nolisten tcp -nolisten unix")
	a.start("inotifywait", `inotifywait -mr -e create,delete,move,attrib,modify,close_write --format '%e %w%f' "$0"`)
	a.start("gio", `gio monitor --dir "$0"`)
	a.startMiniDLNA()
	a.await("xdotool getmouselocation", "screen")
	a.start("pcmanfm", `pcmanfm "$0"`)

	const smbclient = "stdbuf -oL smbclient //127.0.0.1/music --configfile smb.conf --user nobody%secret --command "
	a.await(smbclient+"ls", "open")
	a.start("smbclient", smbclient+`'open open; notify \'`)
	a.await(`touch "$0/open"; cat inotifywait.out gio.out smbclient.out`,
		"(?s)ATTRIB open.*open: attributes changed.*for read/write.*0003 open")
	a.await(windowNames, "^open\n")
	return a
}

// awaitState waits until pcmanfm and MiniDLNA show what is in a folder.
func (a audience) awaitState(folder string) {
	a.t.Helper()
	exactly := func(lines string) string {
		words := slices.Sorted(strings.FieldsSeq(harness.Shell(a.t, folder, lines)))
		return "^" + regexp.QuoteMeta(strings.Join(words, " ")) + "\n$"
	}
	a.await(windowNames, exactly("ls"))
	a.await(dlnaSongs, exactly(`find * -name '*.mp3' -printf '%p|%s\n'`))
}

func TestProgramsFollowAnotherMachine(t *testing.T) {
	harness.Together(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{
		"inotifywait": "inotify-tools", "gio": "libglib2.0-bin", "minidlnad": "minidlna", "pcmanfm": "pcmanfm",
		"Xvfb": "xvfb", "xdotool": "xdotool", "xclip": "xclip", "smbd": "samba samba-vfs-modules",
		"smbclient": "smbclient", "sqlite3": "sqlite3", "ffmpeg": "ffmpeg", "rsync": "rsync",
	} {
		harness.NeedProgram(t, program, pkg)
	}

	c := harness.Start(t, 2, withInotify(harness.Options{}))
	local := t.TempDir()
	there := c.Peer(1)
	a := startAudience(t, c.Peer(2))
	harness.Shell(t, local, `ffmpeg -v error -f lavfi -i sine=d=1 -f mp3 song; touch -d yesterday song
		mkdir -p album/cd; cp song album/1.mp3; cp song album/cd/2.mp3`)

	for _, step := range []struct{ lines, inotifywait, gio, smbclient string }{
		{`cp "$0/song" a.mp3`, "CLOSE_WRITE,CLOSE a.mp3", "a.mp3: created", "0001 a.mp3"},
		{`rsync -a "$0/song" b.mp3`, "MOVED_TO b.mp3", " b.mp3", "000[15] b.mp3"},
		{`cat "$0/song" >>b.mp3`, "MODIFY b.mp3", "b.mp3: changed", "0003 b.mp3"},
		{"echo more >>open", "ATTRIB open", "open: attributes changed", "0003 open"},
		{"mv a.mp3 c.mp3", "MOVED_TO c.mp3", "c.mp3", "000[15] c.mp3"},
		{"rm c.mp3", "DELETE c.mp3", "c.mp3: deleted", "0002 c.mp3"},
		{`"$1" trash restore c.mp3`, "CLOSE_WRITE,CLOSE c.mp3", "c.mp3: created", "0001 c.mp3"},
		{`cp -a "$0/album" copied`, "CREATE,ISDIR copied", "copied: created", "0001 copied"},
		{`rsync -a "$0/album/" synced`, "CREATE,ISDIR synced", "synced: created", "0001 synced"},
		{"mv copied/cd moved", "MOVED_TO,ISDIR moved", "moved: moved in", "0001 moved"},
		{"rm -r synced", "DELETE,ISDIR synced", "synced: deleted", "0002 synced"},
	} {
		harness.Shell(t, a.home, "truncate -s 0 inotifywait.out gio.out smbclient.out")
		harness.Shell(t, there.Mount, step.lines, local, harness.Program("dfsctl"))
		a.await("cat inotifywait.out", step.inotifywait)
		a.await("cat gio.out", step.gio)
		a.await("cat smbclient.out", step.smbclient)
		a.awaitState(there.Mount)
	}
}

// Another program looks each new name up before its event.
func TestMediaServerFollowsBesideListings(t *testing.T) {
	harness.Together(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{"minidlnad": "minidlna", "sqlite3": "sqlite3", "ffmpeg": "ffmpeg"} {
		harness.NeedProgram(t, program, pkg)
	}
	c := harness.Start(t, 2, withInotify(harness.Options{}))
	there, here := c.Peer(1), c.Peer(2)
	a := audience{t, harness.Hosts(t, 1, nil)[0], t.TempDir(), here.Mount}
	harness.Shell(t, a.home, "mkdir album; ffmpeg -v error -f lavfi -i sine=d=1 album/song.mp3; chmod 755 album/*")
	a.startMiniDLNA()
	a.start("ls", `while :; do ls -l "$0" >/dev/null || :; done`)

	for _, step := range []string{`cp -a "$0/album" new$i`, "mv new$i old$i", `cp -a "$0/album/song.mp3" old$i/2.mp3`} {
		harness.Shell(t, there.Mount, "for i in $(seq 0 9); do "+step+"; done", a.home)
		songs := harness.Shell(t, there.Mount, `find * -name '*.mp3' -printf '%p|%s\n' | sort | xargs`)
		a.await(dlnaSongs, "^"+regexp.QuoteMeta(strings.TrimSpace(songs))+"\n$")
	}
	t.Logf("%+v", here.Status().Self.Inotify)
}
