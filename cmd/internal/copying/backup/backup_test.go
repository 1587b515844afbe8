package backup

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/mountinfo"
)

func needUnixPaths(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the cases have paths of Unix")
	}
}

func TestParseRepository(t *testing.T) {
	needUnixPaths(t)
	t.Chdir("/")
	for text, want := range map[string]Repository{
		"usb/": "/usb", "local:/a/../b": "/b", "./a:b": "/a:b", "S3:https://h:9000/b/": "s3:https://h:9000/b",
		"sftp:ann@h:/b": "sftp:ann@h:/b", "sftp://ann@h:22//b": "sftp://ann@h:22//b", "b2:b:p": "b2:b:p",
		"rclone:r:b": "rclone:r:b", "": "", "s3:": "", "https://h/b": "", "ann@h:/b": "", "s3:https://k:hush@h/b": "",
		"rest:http://ann:hush@h:8000/": "", "sftp://ann:hush@h/b": "", "rclone::s3,secret_access_key=hush:b": "",
		"s3:h/b?token=hush": "", "https://ann:hush@h/b": "",
		"swift:box:/": "swift:box:/", "sftp:h://": "sftp:h:/", "sftp:h:": "sftp:h:", "gs:b:/": "gs:b:",
	} {
		got, err := ParseRepository("--to", text)
		if got != want || (err == nil) != (want != "") || (err != nil && strings.Contains(err.Error(), "hush")) {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestUnmountedDiskPath(t *testing.T) {
	needUnixPaths(t)
	const fstab = "UUID=1 / ext4\n#UUID=2 /old ext4\nUUID=3 /my\\040disk/ ext4 noauto\n" +
		"UUID=4 /srv xfs\nUUID=5 /auto xfs"
	mounts := []mountinfo.Mount{{Point: "/"}, {Point: "/srv"}, {Point: "/mnt/usb"}, {Point: "/auto", Type: "autofs"}}
	for path, absent := range map[string]bool{
		"/home/b":          false,
		"/old/b":           false,
		"/srv/b":           false,
		"/mnt/usb":         false,
		"/mnt/usb/b":       false,
		"/mntx":            false,
		"/my disk":         true,
		"/my disk/b":       true,
		"/mnt/usb2/b":      true,
		"/media/ann/usb/b": true,
		"/auto/b":          true,
	} {
		if got := unmountedDiskPath(path, fstab, mounts); (got != "") != absent {
			t.Errorf("%s: %q", path, got)
		}
	}
}

// restic runs in a directory whose names other users choose.
func TestResticEnvHasNoRelativePaths(t *testing.T) {
	needUnixPaths(t)
	t.Chdir("/")
	env := []string{"PATH=.:/bin::x", "HOME=h", "RESTIC_PASSWORD_COMMAND=./x", "RESTIC_CACERT=a,/b",
		"AWS_PROFILE=new", "A=b"}
	got := slices.Concat(inheritedEnv(env), StorageEnv([]string{"AWS_PROFILE=old", "B2_ACCOUNT_ID=1"}, env))
	want := []string{"PATH=/bin", "A=b", "AWS_PROFILE=new", "B2_ACCOUNT_ID=1", "PATH=/bin", "RESTIC_CACERT=/a,/b"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestReadPassword(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{"a b\n": "a b", "\uFEFFa\r\n": "a", "\n": "", "a\x00": ""} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadPassword(t.Context(), file); string(got) != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

const noConfigMessage = "Fatal: unable to open config file: Stat: %\n" +
	"Is there a repository at the following location?\ns3:h/b\n"

// resticFailures are exit codes and messages in the forms of restic 0.14 and 0.18.
var resticFailures = []struct {
	code          int
	stderr, cause string
	shows         string
}{
	{1, strings.Replace(noConfigMessage, "%", "The specified key does not exist.", 1), causeMissing, ""},
	{1, strings.Replace(noConfigMessage, "%", "Access Denied.", 1), causeOpen, "Access Denied"},
	{1, strings.Replace(noConfigMessage, "%", "The Access Key Id you provided does not exist in our records.", 1),
		causeOpen, ""},
	{1, strings.Replace(noConfigMessage, "%", "key hush-hush is wrong", 1), causeOpen, "key *** is"},
	{10, `{"message_type":"exit_error","code":10,"message":"Fatal: repository does not exist"}`, causeMissing, ""},
	{1, "Fatal: wrong password or no key found\n", causePassword, ""},
	{1, "Fatal: unable to save snapshot: write /b/data/1: no space left on device\n", causeFull, ""},
	{3, `{"message_type":"error","error":{"Op":"read","Err":5},"during":"archival","item":"a\nb"}` + "\nWarning: x\n",
		causeIncomplete, "1 file could not be read: a\uFFFDb"},
	{3, `{"message_type":"error","error":{"message":"input/output error"},"during":"archival","item":"a"}`,
		causeIncomplete, "a (input/output error)"},
	{1, "Fatal: write /tmp/restic-temp-pack-12: no space left on device\n", causeTempDiskFull, ""},
	{1, strings.Replace(noConfigMessage, "%", "The specified blob does not exist.", 1), causeMissing, ""},
	{99, "new\n", causeOther, "new"},
}

func parseResticOutput(text string) *resticOutput {
	out := &resticOutput{
		note:     func(string) {},
		progress: func(admin.BackupProgress) {},
		redactor: newSecretRedactor([]string{"AWS_SECRET_ACCESS_KEY=hush-hush"}),
	}
	for _, writer := range []*lineWriter{{onLine: out.readMessage}, {onLine: out.readError}} {
		for piece := range slices.Chunk([]byte(text), 7) {
			writer.Write(piece)
		}
		writer.flush()
	}
	return out
}

func TestResticFailuresAreClassifiedByCause(t *testing.T) {
	for _, tc := range resticFailures {
		out := parseResticOutput(tc.stderr)
		err := (&resticRunner{repository: "s3:h/b"}).explainExit(tc.code, out.stderrTail(), out)
		if causeOf(err) != tc.cause || !strings.Contains(err.Error(), tc.shows) {
			t.Errorf("%q: %s: %v", tc.stderr, causeOf(err), err)
		}
	}
}

func FuzzText(f *testing.F) {
	for _, tc := range resticFailures {
		f.Add(tc.stderr)
	}
	f.Add("s3:https://h/b")
	f.Fuzz(func(t *testing.T, text string) {
		out := parseResticOutput(text)
		if message := out.stderrTail() + out.unreadableText(); message != admin.Printable(message) {
			t.Errorf("%q is shown", message)
		}
		unmountedDiskPath("/a", text, []mountinfo.Mount{{Point: "/"}})
		if repo, err := ParseRepository("--to", text); err == nil {
			if reparsed, err := ParseRepository("--to", string(repo)); reparsed != repo {
				t.Errorf("%q became %q, %v", repo, reparsed, err)
			}
		}
	})
}
