package localrpc

import (
	"errors"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

const testSocket = "test.sock"

// startGreeter listens in dir. It sends "hello" to each client, and closes the connection at once.
func startGreeter(t *testing.T, dir string) net.Listener {
	t.Helper()
	l, err := Listen(dir, testSocket)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			io.WriteString(c, "hello")
			c.Close()
		}
	}()
	t.Cleanup(func() {
		l.Close()
		<-ended
	})
	return l
}

func checkGreeting(t *testing.T, dir string) {
	t.Helper()
	c, err := Dial(t.Context(), dir, testSocket)
	if err != nil {
		t.Fatalf("%s: %v", dir, err)
	}
	defer c.Close()
	if got, err := io.ReadAll(c); string(got) != "hello" || err != nil {
		t.Errorf("%s: read %q, %v", dir, got, err)
	}
}

func checkDialFails(t *testing.T, dir string, kind fault.Kind, text string) {
	t.Helper()
	c, err := Dial(t.Context(), dir, testSocket)
	if err == nil {
		c.Close()
	}
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %v with %q", err, kind, text)
	}
}

func TestDialFindsPipeByAnyPathSpelling(t *testing.T) {
	parent := t.TempDir()
	name := strings.Repeat("Long name ", 12) + "ü"
	dir := filepath.Join(parent, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	startGreeter(t, dir)
	t.Chdir(parent)
	for _, spelling := range []string{dir, strings.ToUpper(dir), filepath.ToSlash(dir) + "/", `\\?\` + dir, name} {
		checkGreeting(t, spelling)
	}
}

func TestPipeIsOpenToItsUserAndAdministrators(t *testing.T) {
	dir := t.TempDir()
	l, err := Listen(dir, testSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	accepted := make(chan net.Conn, 1)
	go func() {
		c, _ := l.Accept()
		accepted <- c
	}()
	c, err := Dial(t.Context(), dir, testSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	serverConn := <-accepted
	defer serverConn.Close()

	currentUser, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if got := Account(WithAccount(t.Context(), serverConn)); got != currentUser.Username {
		t.Errorf("the client is %q, want %q", got, currentUser.Username)
	}

	sd, err := windows.GetSecurityInfo(windows.Handle(c.(interface{ Fd() uintptr }).Fd()), windows.SE_KERNEL_OBJECT,
		windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		t.Fatal(err)
	}
	acl, _, err := sd.DACL()
	if err != nil || acl == nil {
		t.Fatalf("no access list: %v", err)
	}

	var got []string
	for i := range uint32(acl.AceCount) {
		var entry *windows.ACCESS_ALLOWED_ACE
		if err := windows.GetAce(acl, i, &entry); err != nil {
			t.Fatal(err)
		}
		got = append(got, (*windows.SID)(unsafe.Pointer(&entry.SidStart)).String())
	}
	if want := []string{currentUser.Uid, "S-1-5-32-544", "S-1-5-18"}; !slices.Equal(got, want) {
		t.Errorf("open to %v, want %v", got, want)
	}
}

func TestNewServerStartsAfterKilledOne(t *testing.T) {
	dir := t.TempDir()
	checkDialFails(t, dir, fault.NotExist, "no daemon runs")
	checkDialFails(t, filepath.Join(dir, "none"), fault.NotExist, "no daemon runs")

	first := startGreeter(t, dir)
	first.(*socketListener).Listener.Close() // the note stays
	checkDialFails(t, dir, fault.Unreachable, "no daemon answers")

	// A program that has taken the old name does not keep the next server from starting.
	impostor, err := winio.ListenPipe(first.Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer impostor.Close()
	second := startGreeter(t, dir)
	checkGreeting(t, dir)
	second.Close()
	checkDialFails(t, dir, fault.NotExist, "no daemon runs")
}

// A test has only one user. So the note names another one, and this user's pipe is the impostor's.
func TestPipeOfAnotherUserIsRefused(t *testing.T) {
	dir := t.TempDir()
	startGreeter(t, dir)
	path := filepath.Join(dir, testSocket)
	note, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	foreignNote := pipeNotePattern.ReplaceAll(note, []byte("dfs pipe $1 S-1-5-21-1-2-3-1234\n"))
	if err := os.WriteFile(path, foreignNote, 0o600); err != nil {
		t.Fatal(err)
	}
	checkDialFails(t, dir, fault.Unreachable, "has taken its pipe")
}

func TestDialFailsOnCopiedOrDamagedPipeNote(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	startGreeter(t, dir)
	note, err := os.ReadFile(filepath.Join(dir, testSocket))
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{string(note), "", string(note[:20]), "dfs pipe ..\\other S-1-5-18\n"} {
		if err := os.WriteFile(filepath.Join(copied, testSocket), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		checkDialFails(t, copied, fault.Unreachable, "no daemon answers")
	}
}
