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

// watcherPrograms is a set of programs that watch one folder. They have a network of their own, so all ports are free.
type watcherPrograms struct {
	t            *testing.T
	host         harness.Host
	home, folder string
}

// shellCommand returns a command that runs in the home, with the folder as $0.
func (w watcherPrograms) shellCommand(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", script, w.folder)
	cmd.Dir, cmd.Env = w.home, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + w.home, "DISPLAY=:99",
		"DBUS_SESSION_BUS_ADDRESS=disabled:", "TMPDIR=" + w.home}
	return cmd
}

// start runs a script until the test ends. Its output goes to the file NAME.out.
func (w watcherPrograms) start(name, script string) {
	cmd := w.shellCommand("exec >>" + name + ".out 2>&1; " + script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(w.t, w.host.Do(cmd.Start))
	w.t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if out, _ := os.ReadFile(filepath.Join(w.home, name+".out")); w.t.Failed() {
			w.t.Logf("%s:\n%s", name, out)
		}
	})
}

// awaitOutput repeats a script until its output matches. Paths in the output become relative to the folder.
func (w watcherPrograms) awaitOutput(script, pattern string) {
	w.t.Helper()
	var out []byte
	defer func() {
		if w.t.Failed() {
			w.t.Logf("it printed %q", out)
		}
	}()
	waitUntil(w.t, fmt.Sprintf("%s prints %q", script, pattern), func() bool {
		err := w.host.Do(func() (err error) {
			out, err = w.shellCommand(script).CombinedOutput()
			return err
		})
		return err == nil && regexp.MustCompile(pattern).MatchString(strings.ReplaceAll(string(out), w.folder+"/", ""))
	})
}

// These commands print the names in pcmanfm's window, and the songs that MiniDLNA offers.
const (
	windowNamesCmd = `xdotool mousemove 500 400 click 1 key ctrl+a ctrl+c
		xclip -o -selection clipboard -target text/uri-list | tr -d '\r\0' | sed 's,.*/,,' | sort | xargs`
	dlnaSongsCmd = `sqlite3 -readonly dlna/files.db 'select path, size from details where mime not null' | sort | xargs`
)

func (w watcherPrograms) startMiniDLNA() {
	w.start("minidlna", `printf '%s\n' "media_dir=$0" "db_dir=$PWD/dlna" "log_dir=$PWD" network_interface=lo >dlna.conf
		echo $$ >dlna.process; exec minidlnad -S -f dlna.conf -P "$PWD/dlna.pid"`)
	w.awaitOutput("cat /proc/$(cat dlna.process)/fdinfo/*", "inotify wd")
}

// startWatcherPrograms returns when all programs watch the root of p's mount.
func startWatcherPrograms(t *testing.T, p *harness.Peer) watcherPrograms {
	watchers := watcherPrograms{t, harness.Hosts(t, 1, nil)[0], t.TempDir(), p.Mount}
	must(t, os.Chmod(filepath.Dir(watchers.home), 0o755)) // also above the mounts
	harness.Shell(t, p.Mount, "echo text >open; chmod 666 open")

	share, code := p.Ctl("serve", "samba", p.Mount, "--print", "--user", "nobody", "--name", "music")
	if code != 0 {
		t.Fatal(share)
	}
	harness.ConfigureSamba(t, watchers.home, "nobody", share)

	watchers.start("smbd", isolatedSmbd(t)+
		` --foreground --no-process-group --configfile "$PWD/smb.conf" --log-basename "$PWD"`)
	watchers.start("Xvfb", "Xvfb $DISPLAY -screen 0 640x480x24 -nolock -noreset -nolisten tcp -nolisten unix")
	watchers.start("inotifywait",
		`inotifywait -mr -e create,delete,move,attrib,modify,close_write --format '%e %w%f' "$0"`)
	watchers.start("gio", `gio monitor --dir "$0"`)
	watchers.startMiniDLNA()
	watchers.awaitOutput("xdotool getmouselocation", "screen")
	watchers.start("pcmanfm", `pcmanfm "$0"`)

	const smbclient = "stdbuf -oL smbclient //127.0.0.1/music --configfile smb.conf --user nobody%secret --command "
	watchers.awaitOutput(smbclient+"ls", "open")
	watchers.start("smbclient", smbclient+`'open open; notify \'`)
	watchers.awaitOutput(`touch "$0/open"; cat inotifywait.out gio.out smbclient.out`,
		"(?s)ATTRIB open.*open: attributes changed.*for read/write.*0003 open")
	watchers.awaitOutput(windowNamesCmd, "^open\n")
	return watchers
}

// awaitState waits until pcmanfm and MiniDLNA show the contents of a folder.
func (w watcherPrograms) awaitState(folder string) {
	w.t.Helper()
	exactPattern := func(script string) string {
		words := slices.Sorted(strings.FieldsSeq(harness.Shell(w.t, folder, script)))
		return "^" + regexp.QuoteMeta(strings.Join(words, " ")) + "\n$"
	}
	w.awaitOutput(windowNamesCmd, exactPattern("ls"))
	w.awaitOutput(dlnaSongsCmd, exactPattern(`find * -name '*.mp3' -printf '%p|%s\n'`))
}

func TestWatchingProgramsSeeRemoteChanges(t *testing.T) {
	harness.Parallel(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{
		"inotifywait": "inotify-tools",
		"gio":         "libglib2.0-bin",
		"minidlnad":   "minidlna",
		"pcmanfm":     "pcmanfm",
		"Xvfb":        "xvfb",
		"xdotool":     "xdotool",
		"xclip":       "xclip",
		"smbd":        "samba samba-vfs-modules",
		"smbclient":   "smbclient",
		"sqlite3":     "sqlite3",
		"ffmpeg":      "ffmpeg",
		"rsync":       "rsync",
	} {
		harness.NeedProgram(t, program, pkg)
	}

	c := harness.Start(t, 2, withInotify(harness.Options{}))
	sourceDir := t.TempDir()
	writer := c.Peer(1)
	watchers := startWatcherPrograms(t, c.Peer(2))
	harness.Shell(t, sourceDir, `ffmpeg -v error -f lavfi -i sine=d=1 -f mp3 song; touch -d yesterday song
		mkdir -p album/cd; cp song album/1.mp3; cp song album/cd/2.mp3`)

	for _, step := range []struct{ script, inotifywait, gio, smbclient string }{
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
		harness.Shell(t, watchers.home, "truncate -s 0 inotifywait.out gio.out smbclient.out")
		harness.Shell(t, writer.Mount, step.script, sourceDir, harness.Program("dfsctl"))
		watchers.awaitOutput("cat inotifywait.out", step.inotifywait)
		watchers.awaitOutput("cat gio.out", step.gio)
		watchers.awaitOutput("cat smbclient.out", step.smbclient)
		watchers.awaitState(writer.Mount)
	}
}

// Another program looks each new name up before its event.
func TestMediaServerSeesChangesDespiteListings(t *testing.T) {
	harness.Parallel(t)
	harness.NeedNet(t)
	for program, pkg := range map[string]string{"minidlnad": "minidlna", "sqlite3": "sqlite3", "ffmpeg": "ffmpeg"} {
		harness.NeedProgram(t, program, pkg)
	}
	c := harness.Start(t, 2, withInotify(harness.Options{}))
	writer, watcher := c.Peer(1), c.Peer(2)
	watchers := watcherPrograms{t, harness.Hosts(t, 1, nil)[0], t.TempDir(), watcher.Mount}
	harness.Shell(t, watchers.home,
		"mkdir album; ffmpeg -v error -f lavfi -i sine=d=1 album/song.mp3; chmod 755 album/*")
	watchers.startMiniDLNA()
	watchers.start("ls", `while :; do ls -l "$0" >/dev/null || :; done`)

	for _, step := range []string{`cp -a "$0/album" new$i`, "mv new$i old$i", `cp -a "$0/album/song.mp3" old$i/2.mp3`} {
		harness.Shell(t, writer.Mount, "for i in $(seq 0 9); do "+step+"; done", watchers.home)
		songs := harness.Shell(t, writer.Mount, `find * -name '*.mp3' -printf '%p|%s\n' | sort | xargs`)
		watchers.awaitOutput(dlnaSongsCmd, "^"+regexp.QuoteMeta(strings.TrimSpace(songs))+"\n$")
	}
	t.Logf("%+v", watcher.Status().Self.Inotify)
}
