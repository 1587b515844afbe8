//go:build linux

package fuse

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/ledger"
	"dfs/fs/mount"
	"dfs/fs/mount/echo"
	"dfs/fs/mount/holder"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// daemonPlanEnv passes a daemonPlan to a child process, which then acts as the daemon.
const daemonPlanEnv = "ECHO_LIFE"

// daemonPlan is the plan of one daemon. It outlives the dfs-echo of the last daemon, and then ends within a step.
type daemonPlan struct {
	Point        string
	Call         int    // index in echoCalls
	OrphanThread uint32 // the thread of that dfs-echo; 0: the mount is new
	EchoEnabled  bool   // this daemon then repeats calls while the orphan does
	End          string // "": it unmounts instead
	AtRequest    int32  // the request of the step, from 1; 0: before the first
}

// The ways in which a daemon ends.
const (
	killedBeforeReply = "killed before the reply"
	killedAfterReply  = "killed after the reply" // the next request stays unread
	reloaded          = "reloaded"               // that begins before the reply, and leaves the next request unread
)

// Lines that a daemon prints.
const (
	threadLine        = "dfs-echo is %d\n"
	orphanRequestLine = "the orphan has sent request %d\n"
	pastEndLine       = "the step has no such request\n"
)

// Rule 1 of echo/DESIGN.md: no daemon takes a repeated call for a real one.
func TestEchoChangesNothingWhenItsDaemonEnds(t *testing.T) {
	var plan daemonPlan
	if json.Unmarshal([]byte(os.Getenv(daemonPlanEnv)), &plan) == nil {
		plan.runDaemon(newEchoRig(t))
		return
	}

	mounttest.NeedFUSE(t)
	var calls sync.WaitGroup // they mostly wait
	for i, c := range echoCalls {
		if c.opcode == opUnlink || (!testenv.OnlyQuick() && !strings.HasSuffix(c.events, "/")) || testenv.Soak() {
			calls.Go(func() { t.Run(c.name, func(t *testing.T) { endDaemonAtEachRequest(t, i) }) })
		}
	}
	calls.Wait()
}

func endDaemonAtEachRequest(t *testing.T, call int) {
	h := holder.New(time.Hour, slog.Default())
	plan := daemonPlan{Point: t.TempDir(), Call: call}
	defer mount.Detach(plan.Point, true)
	defer h.Drop()

	for _, round := range []daemonPlan{
		{End: killedBeforeReply, AtRequest: 1},
		{End: killedAfterReply},
		{End: killedAfterReply, EchoEnabled: true},
		{End: reloaded},
	} {
		var out string
		for plan.End, plan.EchoEnabled, plan.AtRequest =
			round.End, round.EchoEnabled, round.AtRequest; !strings.Contains(out, pastEndLine); plan.AtRequest++ {
			out += plan.spawnDaemon(t, h)
			if plan.End != reloaded && h.Format() == ledger.Format {
				t.Fatal("the ledger does not have the format for echoes")
			}
		}
		if plan.End == killedAfterReply &&
			!strings.Contains(out, fmt.Sprintf(orphanRequestLine, echoCalls[call].opcode)) {
			t.Errorf("no daemon has inherited the change:\n%s", out)
		}
	}

	plan.End = ""
	plan.spawnDaemon(t, h)
}

// spawnDaemon returns the output of a daemon that has ended as planned, and notes its orphan.
func (p *daemonPlan) spawnDaemon(t *testing.T, h *holder.Holder) string {
	plan, _ := json.Marshal(p)
	test, _, _ := strings.Cut(t.Name(), "/")
	cmd := exec.Command(os.Args[0], "-test.run=^"+test+"$", "-test.timeout=2m")
	cmd.Env = append(os.Environ(), daemonPlanEnv+"="+string(plan), "TMPDIR="+t.TempDir())

	defer h.Connect(cmd)()
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState.String() != "signal: killed" {
		t.Fatalf("%+v: %v\n%s", *p, err, out)
	}
	for line := range strings.Lines(string(out)) {
		_, _ = fmt.Sscanf(line, threadLine, &p.OrphanThread) // one line matches
	}
	return string(out)
}

// runDaemon is the daemon. All daemons build the same drive.
func (p daemonPlan) runDaemon(r *echoRig) {
	c := echoCalls[p.Call]
	step := r.newStep(c.call, c.from, c.to)
	redo := r.undoEchoCalls()
	checkLogUnchanged := r.watchLogGrowth()

	r.mount(p.Point, Options{Holder: holder.Dial()})
	if r.Ledger().Inherited() != (p.OrphanThread != 0) {
		r.t.Fatal("the mount has ended")
	}
	d := r.drive
	d.FS = d.NewPlainFS(vfs.Options{Ledger: r.Ledger()})
	r.SetFS(d.FS)

	r.setHook(func(req *requestBuffer) []byte {
		if h := requestAs[fuse.InHeader](req); h.Pid == p.OrphanThread && h.Pid != 0 {
			fmt.Printf(orphanRequestLine, h.Opcode)
		}
		return r.intercept(req)
	})

	if p.EchoEnabled {
		r.openQueue()
	}
	defer r.serve()()

	if p.EchoEnabled && r.Repeat(r.t.Context(), step) == nil {
		r.t.Fatal("an outdated step has succeeded")
	}
	waitForThreadExit(r.t, p.OrphanThread)
	checkLogUnchanged()
	if p.End == "" {
		waitUntil(r.t, "a ledger without threads", func() bool { return !r.Ledger().Any(ledger.Echo) })
		return
	}

	redo()
	r.must(r.repeatCall(echo.Touch, "", "."))
	fmt.Printf(threadLine, r.thread.Load())
	p.endDuringStep(r, step)
}

func (p daemonPlan) endDuringStep(r *echoRig, step echo.Step) {
	checkLogUnchanged := r.watchLogGrowth()
	requestReached := make(chan struct{})
	replyAllowed := make(chan struct{})
	var requests, heldRequests atomic.Int32
	r.setHook(func(req *requestBuffer) []byte {
		if requestAs[fuse.InHeader](req).Pid == r.thread.Load() && !isClose(req.request) &&
			requests.Add(1) == p.AtRequest {
			heldRequests.Store(1)
			close(requestReached)
			<-replyAllowed
		}
		return r.intercept(req)
	})

	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	result, handedOver := make(chan error, 1), make(chan error, 1)
	startStep := sync.OnceFunc(func() { go func() { result <- r.Repeat(ctx, step) }() })

	if p.AtRequest > 0 {
		startStep()
		select {
		case <-requestReached:
		case err := <-result:
			r.must(err)
			result <- nil
			fmt.Print(pastEndLine)
		}
	}

	if p.End == reloaded {
		go func() { handedOver <- r.HandOver(ctx, func(context.Context) error { return nil }) }()
	} else {
		_, err := r.loop.halt()
		r.must(err)
	}
	r.awaitHalt(heldRequests.Load())
	if p.End != killedBeforeReply {
		close(replyAllowed)
		r.awaitHalt(0)
		startStep()
		waitUntil(r.t, "the next request", func() bool { return r.loop.hasPending() || len(result) > 0 })
	}

	checkLogUnchanged()
	if p.End != reloaded {
		r.must(unix.Kill(os.Getpid(), unix.SIGKILL))
	}
	r.must(<-handedOver)
}

// awaitHalt waits until no worker reads, and only busyWorkers of them have a request.
func (r *echoRig) awaitHalt(busyWorkers int32) {
	waitUntil(r.t, "the workers to halt", func() bool {
		gate := r.loop.pauseGate.Load()
		return gate != nil && int(gate.parkedWorkers.Load()+busyWorkers) == r.loop.workers.count()
	})
}

// Rule 1. When the connection is cut, dfs-echo can end although a worker still has its request.
func TestEchoChangesNothingWhenItsMountEnds(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	skipUnlessAbortable(t)
	r := newEchoRig(t)
	r.mount(t.TempDir(), Options{})
	stop := sync.OnceFunc(r.serve())
	defer stop()

	ctx, cancel := context.WithCancel(t.Context())
	delayCtx, releaseUnlink := context.WithCancel(t.Context())
	defer releaseUnlink()
	r.setHook(func(req *requestBuffer) []byte {
		if requestAs[fuse.InHeader](req).Opcode == opUnlink {
			cancel()
			<-delayCtx.Done()
		}
		return r.intercept(req)
	})

	r.expectError(r.Repeat(ctx, r.newStep(echo.Remove, "d/old", "")), os.ErrClosed)
	r.undoEchoCalls()
	defer r.watchLogGrowth()()

	r.must(r.Unmount())
	waitUntil(t, "the daemon to notice the end of dfs-echo", func() bool {
		stacks := make([]byte, 4<<20)
		return !strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "(*HelperRunner).launch")
	})

	releaseUnlink()
	stop()
}
