package jail

import (
	"cmp"
	"os"

	llsyscall "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/sched/runner/prereq"
)

// hostFeatureReader reads the features of this machine.
type hostFeatureReader struct{}

var _ prereq.HostFeatureReader = hostFeatureReader{}

func (hostFeatureReader) ReadFile(name string) ([]byte, error) { return os.ReadFile(name) }
func (hostFeatureReader) Root() bool                           { return os.Geteuid() == 0 }

// Landlock implements prereq.HostFeatureReader. The errors are those that the kernel documents.
func (hostFeatureReader) Landlock() prereq.LandlockState {
	switch _, err := llsyscall.LandlockGetABIVersion(); err {
	case unix.ENOSYS:
		return prereq.LandlockNone
	case unix.EOPNOTSUPP:
		return prereq.LandlockOff
	}
	return prereq.LandlockOn
}

// SandboxMissing tries a sandbox. It says which layer this machine lacks and how to get it; "" if none. With weaker the
// machine may lack control groups and Landlock.
func SandboxMissing(binary string, weaker bool) prereq.MissingSandboxFeature {
	// The essential layers come first, because no remedy for the others helps without them.
	switch failure := probeWeakSandbox(binary); {
	case failure != "":
		return cmp.Or(prereq.Essentials(hostFeatureReader{}),
			prereq.MissingSandboxFeature{Problem: "this machine refuses the sandbox (" + failure + ")"})
	case weaker:
	case !ownHierarchy().canLimit():
		return prereq.Groups(hostFeatureReader{})
	case landlockABI() == 0:
		return cmp.Or(prereq.Find(hostFeatureReader{}),
			prereq.MissingSandboxFeature{Problem: "there is no Landlock in this kernel"})
	}
	return prereq.MissingSandboxFeature{}
}

// probeWeakSandbox returns why a sandbox fails although it may lack control groups and Landlock, or "".
func probeWeakSandbox(binary string) (failure string) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return fault.Text(err)
	}
	defer null.Close()

	spec := Spec{
		Argv:               []string{"true"},
		ProgramEnvironment: ProgramEnvironment{Env: []string{"PATH=" + Path}, Dir: "/"},
		Memory:             64 << 20,
		Scratch:            1 << 20,
		Processes:          8,
		Weaker:             true,
	}
	defer spawnerOf(binary).stop() // no task may ever come
	sandbox, err := Start(binary, spec, Pipes{Stdin: null, Stdout: null, Stderr: null})
	if err != nil {
		return fault.Text(err)
	}
	return sandbox.Wait().Refused
}
