package jail

import (
	"os"
	"os/exec"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

// jobObject is a Job Object. Its processes, with all that they start, share its limits and end when its handle is
// closed.
type jobObject struct{ handle windows.Handle }

// newJobObject makes a job with a limit of memory in bytes and of processes; 0 means no limit.
func newJobObject(memory int64, processes int) (*jobObject, error) {
	handle, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, fault.WrapKind("jail job", fault.Unsupported, err)
	}

	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{JobMemoryLimit: uintptr(memory)}
	limits.BasicLimitInformation.ActiveProcessLimit = uint32(processes)
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE |
		windows.JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION
	if memory > 0 {
		limits.BasicLimitInformation.LimitFlags |= windows.JOB_OBJECT_LIMIT_JOB_MEMORY
	}
	if processes > 0 {
		limits.BasicLimitInformation.LimitFlags |= windows.JOB_OBJECT_LIMIT_ACTIVE_PROCESS
	}

	_, err = windows.SetInformationJobObject(handle, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		windows.CloseHandle(handle)
		return nil, fault.WrapKind("jail job", fault.Unsupported, err)
	}
	return &jobObject{handle}, nil
}

var (
	ntdll            = windows.NewLazySystemDLL("ntdll.dll")
	ntSuspendProcess = ntdll.NewProc("NtSuspendProcess")
	ntResumeProcess  = ntdll.NewProc("NtResumeProcess")
)

// start starts cmd in the job. Its code runs only after it was added.
func (j *jobObject) start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		CreationFlags: windows.CREATE_SUSPENDED | windows.CREATE_NEW_PROCESS_GROUP |
			windows.BELOW_NORMAL_PRIORITY_CLASS,
		HideWindow: true,
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	var assignErr error
	err := cmd.Process.WithHandle(func(handle uintptr) {
		if assignErr = windows.AssignProcessToJobObject(j.handle, windows.Handle(handle)); assignErr == nil {
			assignErr = callNT(ntResumeProcess, handle)
		}
	})
	if err == nil {
		err = assignErr
	}
	if err != nil {
		cmd.Process.Kill()
		cmd.Wait()
	}
	return err
}

func callNT(call *windows.LazyProc, handle uintptr) error {
	if code, _, _ := call.Call(handle); code != 0 {
		return windows.NTStatus(code)
	}
	return nil
}

// processes returns the current processes of the job.
func (j *jobObject) processes() []uint32 {
	var list struct {
		assigned, count uint32
		ids             [1024]uintptr
	}
	if windows.QueryInformationJobObject(j.handle, windows.JobObjectBasicProcessIdList, uintptr(unsafe.Pointer(&list)),
		uint32(unsafe.Sizeof(list)), nil) != nil {
		return nil
	}

	pids := make([]uint32, 0, list.count)
	for _, id := range list.ids[:min(list.count, uint32(len(list.ids)))] {
		pids = append(pids, uint32(id))
	}
	return pids
}

// callOnAll suspends or resumes every process, also those that start meanwhile.
func (j *jobObject) callOnAll(call *windows.LazyProc) error {
	visited := map[uint32]bool{}
	for previousCount := -1; previousCount < len(visited); {
		previousCount = len(visited)
		for _, pid := range j.processes() {
			if visited[pid] {
				continue
			}
			visited[pid] = true
			p, err := windows.OpenProcess(windows.PROCESS_SUSPEND_RESUME, false, pid)
			if err != nil {
				continue // the process has ended
			}
			err = callNT(call, uintptr(p))
			windows.CloseHandle(p)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (j *jobObject) cpuTime() (time.Duration, error) {
	var accounting struct {
		user, kernel, userPeriod, kernelPeriod int64 // in units of 100 ns
		faults, processes, active, ended       uint32
	}
	err := windows.QueryInformationJobObject(j.handle, windows.JobObjectBasicAccountingInformation,
		uintptr(unsafe.Pointer(&accounting)), uint32(unsafe.Sizeof(accounting)), nil)
	return time.Duration(accounting.user+accounting.kernel) * 100, err
}

func (j *jobObject) peakMemory() int64 {
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	windows.QueryInformationJobObject(j.handle, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)),
		uint32(unsafe.Sizeof(limits)), nil)
	return int64(limits.PeakJobMemoryUsed)
}

func (j *jobObject) kill() { windows.TerminateJobObject(j.handle, killedExitCode) }

// killedExitCode is the exit code of processes that end with their job.
const killedExitCode = 137

// WorkerMissing says why this machine cannot have workers; "" if it can.
func WorkerMissing() string { return "" }

// Worker is a started worker process.
type Worker struct{ job *jobObject }

// StartWorker starts cmd, which must call Confine before it runs a foreign program. It ends with this process.
func StartWorker(cmd *exec.Cmd) (*Worker, error) {
	j, err := newJobObject(0, 1)
	if err != nil {
		return nil, err
	}
	if err := j.start(cmd); err != nil {
		windows.CloseHandle(j.handle)
		return nil, err
	}
	return &Worker{j}, nil
}

// Freeze returns when the worker is frozen.
func (w *Worker) Freeze() error { return w.job.callOnAll(ntSuspendProcess) }

// Thaw lets the worker continue.
func (w *Worker) Thaw() error { return w.job.callOnAll(ntResumeProcess) }

// CPU returns the CPU time of the worker since its start.
func (w *Worker) CPU() (time.Duration, error) { return w.job.cpuTime() }

// Close releases the resources of a worker that has ended.
func (w *Worker) Close() { windows.CloseHandle(w.job.handle) }

// YieldMemory does nothing: Windows kills no process for lack of memory.
func YieldMemory() {}

// Peak is unknown on Windows after the process has ended.
func Peak(*os.ProcessState) int64 { return 0 }

// ownJob is the job to which Confine has added this process.
var ownJob *jobObject

// PeakSelf returns the highest memory use of this process since Confine, in bytes.
func PeakSelf() int64 {
	if ownJob == nil {
		return 0
	}
	return ownJob.peakMemory()
}

// Confine limits the memory of this process for good. The interpreters only give access to given files; Windows has no
// second layer for this.
func Confine(_ []Bind, memory int64, _ *Identity, _ *uint32) error {
	const runtimeBytes = 64 << 20 // more than the Go runtime has committed by now
	j, err := newJobObject(memory+runtimeBytes, 0)
	if err != nil {
		return err
	}
	ownJob = j
	return fault.WrapKind("jail memory", fault.Unsupported,
		windows.AssignProcessToJobObject(j.handle, windows.CurrentProcess()))
}
