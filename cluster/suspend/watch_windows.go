package suspend

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"dfs/net/fault"
)

var (
	powrprof   = windows.NewLazySystemDLL("powrprof.dll")
	register   = powrprof.NewProc("PowerRegisterSuspendResumeNotification")
	unregister = powrprof.NewProc("PowerUnregisterSuspendResumeNotification")
)

const (
	byCallback   = 2    // DEVICE_NOTIFY_CALLBACK
	eventSuspend = 0x4  // PBT_APMSUSPEND
	eventResume  = 0x12 // PBT_APMRESUMEAUTOMATIC, which comes after every suspension

	sleepTimeout = 2 * time.Second // Windows waits this time for a program
)

var (
	watchers    sync.Map // the function of each running Watch, by its number
	lastWatcher atomic.Uintptr
)

// callback is called by a thread of Windows. There is only one, because Go never frees a callback.
var callback = windows.NewCallback(func(watcher, event, _ uintptr) uintptr {
	if notify, ok := watchers.Load(watcher); ok {
		notify.(func(uint32))(uint32(event))
	}
	return 0
})

// Watch tells s of suspensions until ctx ends.
func Watch(ctx context.Context, s SleepWakeListener) error {
	if err := register.Find(); err != nil {
		return fault.WrapKind("power notices", fault.Unsupported, err)
	}

	var mu sync.Mutex // held while s is told
	notify := func(event uint32) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case ctx.Err() != nil:
		case event == eventSuspend:
			ctx, cancel := context.WithTimeout(ctx, sleepTimeout)
			defer cancel()
			s.Sleep(ctx)
		case event == eventResume:
			s.Wake()
		}
	}

	recipient := &struct{ callback, watcher uintptr }{callback, lastWatcher.Add(1)}
	watchers.Store(recipient.watcher, notify)
	defer watchers.Delete(recipient.watcher)

	var handle uintptr
	code, _, _ := register.Call(byCallback, uintptr(unsafe.Pointer(recipient)), uintptr(unsafe.Pointer(&handle)))
	if code != 0 {
		return fault.WrapKind("power notices", fault.Unsupported, windows.Errno(code))
	}

	<-ctx.Done()
	unregister.Call(handle)
	runtime.KeepAlive(recipient)
	mu.Lock() // waits for a notice that is being handled
	defer mu.Unlock()
	return nil
}
