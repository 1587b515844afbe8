package mount

import (
	"path/filepath"
	"runtime"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"dfs/net/fault"
)

// libraries are the names of WinFsp's library by architecture.
var libraries = map[string]string{"amd64": "winfsp-x64.dll", "arm64": "winfsp-a64.dll", "386": "winfsp-x86.dll"}

// Library returns the name of WinFsp's library.
func Library() string { return libraries[runtime.GOARCH] }

// CheckReady returns nil if this process can mount a drive. It checks that WinFsp is where cgofuse looks for it,
// because cgofuse panics otherwise. The error is fault.Unsupported, with a next step.
func CheckReady() error {
	const op = "mount"
	const install = "winget install WinFsp.WinFsp (or https://winfsp.dev), or --no-mount"
	name := Library()
	if tryLoad(name) == nil {
		return nil
	}

	key, err := registry.OpenKey(registry.LOCAL_MACHINE, `Software\WinFsp`, registry.QUERY_VALUE|registry.WOW64_32KEY)
	if err != nil {
		return fault.Advise(fault.New(op, fault.Unsupported, "WinFsp is not installed"), install)
	}
	defer key.Close()
	dir, _, err := key.GetStringValue("InstallDir")
	if err != nil {
		return fault.Advise(fault.New(op, fault.Unsupported, "the installation of WinFsp is incomplete: %v", err),
			install)
	}

	path := filepath.Join(dir, "bin", name)
	if err := tryLoad(path); err != nil {
		return fault.Advise(fault.New(op, fault.Unsupported, "%s does not load: %v", path, err),
			"reinstall WinFsp, or --no-mount")
	}
	return nil
}

// tryLoad loads a library and finds the function that cgofuse needs first.
func tryLoad(path string) error {
	dll, err := windows.LoadDLL(path)
	if err != nil {
		return err
	}
	defer dll.Release()
	_, err = dll.FindProc("fuse_main_real")
	return err
}

// TryMount is CheckReady on this system.
func TryMount(string) error { return CheckReady() }
