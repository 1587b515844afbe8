package wine

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const compiler = "x86_64-w64-mingw32-gcc"

//go:embed testdata/bridge.c
var bridge string

// Prefix is one Windows machine: a directory with its drive C: and its registry, and the processes that run there.
type Prefix struct {
	Dir       string
	temporary bool
}

// Open starts a machine. Its directory is temporary, unless the variable DFS_WINEPREFIX names one to keep. That saves
// the time to create it. Only one process at a time may use a directory.
func Open() (*Prefix, error) {
	for _, tool := range []string{"wine", "wineserver", compiler} {
		if _, err := exec.LookPath(tool); err != nil {
			return nil, fmt.Errorf("%s is missing; on Debian: apt-get install wine wine64 gcc-mingw-w64-x86-64", tool)
		}
	}

	p := &Prefix{Dir: os.Getenv("DFS_WINEPREFIX")}
	var err error
	p.temporary = p.Dir == ""
	if p.temporary {
		p.Dir, err = os.MkdirTemp("", "dfs-wine-")
	} else {
		p.Dir, err = filepath.Abs(p.Dir)
		if err == nil {
			err = os.MkdirAll(p.Dir, 0o700)
		}
	}
	if err != nil {
		return nil, err
	}

	if err := p.boot(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *Prefix) boot() error {
	// Wine's own processes keep the output of the program that starts them. With a pipe, its reader would never end.
	log, err := os.Create(filepath.Join(p.Dir, "boot.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	// The server would otherwise end whenever no program runs. Wine 8 would call itself Windows 7.
	for _, cmd := range []*exec.Cmd{p.tool("wineserver", "-p"), p.Command("winecfg", "-v", "win10")} {
		cmd.Stdout = log
		cmd.Stderr = log
		if err := cmd.Run(); err != nil {
			out, _ := os.ReadFile(log.Name())
			return fmt.Errorf("%v in %s: %w\n%s", cmd, p.Dir, err, out)
		}
	}
	return CompileDLL(filepath.Join(p.System32(), "bcryptprimitives.dll"), bridge, "-ladvapi32", "-lntdll")
}

// Close ends all processes of the machine.
func (p *Prefix) Close() error {
	_ = p.tool("wineserver", "-k").Run() // fails if no server runs
	err := p.tool("wineserver", "-w").Run()
	if p.temporary {
		err = errors.Join(err, os.RemoveAll(p.Dir))
	}
	return err
}

// System32 returns the directory in which programs find the DLLs of Windows.
func (p *Prefix) System32() string { return filepath.Join(p.Dir, "drive_c", "windows", "system32") }

func (p *Prefix) tool(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	// The overrides keep Wine from offering downloads, and from adding menu entries to the user's desktop.
	cmd.Env = append(os.Environ(), "WINEPREFIX="+p.Dir, "WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe=",
		"DISPLAY=", "LC_ALL=C.UTF-8")
	if os.Getenv("WINEDEBUG") == "" {
		cmd.Env = append(cmd.Env, "WINEDEBUG=-all")
	}
	cmd.WaitDelay = 10 * time.Second // for output that a process left behind keeps open
	return cmd
}

// Command returns a command that runs a Windows program. Paths in args must be those of Windows: see Path.
func (p *Prefix) Command(program string, args ...string) *exec.Cmd {
	return p.tool("wine", append([]string{program}, args...)...)
}

// Go returns a go command that builds for Windows. `go test -exec wine` runs the tests on this machine.
func (p *Prefix) Go(args ...string) *exec.Cmd {
	cmd := p.tool("go", args...)
	cmd.Env = append(cmd.Env, "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0")
	return cmd
}

// Path returns the name that Windows programs have for an absolute path of Linux.
func Path(linux string) string { return "Z:" + strings.ReplaceAll(linux, "/", `\`) }

// CompileDLL compiles C source into the DLL at path. The flags follow the source, as libraries must.
func CompileDLL(path, source string, flags ...string) error {
	cmd := exec.Command(compiler, append([]string{"-shared", "-O1", "-Wall", "-o", path, "-x", "c", "-"}, flags...)...)
	cmd.Stdin = strings.NewReader(source)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("compile %s: %w\n%s", filepath.Base(path), err, out)
	}
	return nil
}
