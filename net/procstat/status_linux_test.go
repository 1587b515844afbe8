package procstat

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestStatusOfMissingProcessHasNoFields(t *testing.T) {
	s := ReadStatus(1 << 30)

	if s != "" || s.IDs("Uid") != nil || s.ID("PPid") != 0 || s.HasState(Running) || s.IsPending(syscall.SIGKILL) {
		t.Errorf("got fields in %q, want none", s)
	}
}

func TestProgramNameCannotForgeAField(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "\nPPid:\t7\n")
	if err := os.Symlink(shell, link); err != nil {
		t.Fatal(err)
	}

	text, err := (&exec.Cmd{Path: link, Args: []string{"sh", "-c", "cat /proc/$$/status; :"}}).Output()
	if err != nil {
		t.Fatal(err)
	}

	s := Status(text)
	if !strings.Contains(s.Field("Name"), "PPid") {
		t.Fatalf("got the name %q, want that of the link", s.Field("Name"))
	}
	if got, want := s.ID("PPid"), ReadOwnStatus().ID("Tgid"); got != want || want == 0 {
		t.Errorf("got the parent %d, want %d", got, want)
	}
}

func TestLongStatusHasAllGroups(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can choose groups")
	}
	var want []uint32
	for group := range uint32(3000) {
		want = append(want, 10000+group)
	}
	child := exec.Command("sleep", "600")
	child.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Groups: want}}
	if err := child.Start(); err != nil {
		t.Skipf("this namespace lacks the groups: %v", err)
	}
	defer child.Wait()
	defer child.Process.Kill()

	if got := ReadStatus(child.Process.Pid).IDs("Groups"); !slices.Equal(got, want) {
		t.Errorf("got %d groups, want %d", len(got), len(want))
	}
}

func FuzzStatus(f *testing.F) {
	f.Add("Name:\tsh\nState:\tR (running)\nUid:\t0\t0\t0\t7\nSigPnd:\t0100\n")
	f.Add("State:\t\nUid:\t-1")

	f.Fuzz(func(t *testing.T, text string) {
		s := Status(text)
		s.IDs("Uid")
		s.HasState(Running)
		s.IsPending(syscall.SIGKILL)

		if name := s.Field("Name"); strings.Contains(name, "\n") {
			t.Errorf("got the name %q, want one line", name)
		}
	})
}
