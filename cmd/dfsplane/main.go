// Command dfsplane is run a peer's control plane. It is also called the sidecar. It starts users' programs, because
// the daemon could deadlock with its own mount if it started them.
//
// `dfsd up` starts it, and restarts it when it ends. It serves GET /health and the requests of package sched/control on
// the unix socket DATA/plane.sock (mode 0600). The state of tasks, keys, queues and semaphores lives in the daemon's
// log, which dfsplane reaches through DATA/machine.sock. dfsplane itself stores only the output of tasks and the
// secrets of confidential tasks, below DATA/tasks. It ends on SIGTERM or SIGINT, and when `dfsd up` ends.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/people"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/control"
	"dfs/sched/gpu"
	"dfs/sched/launch"
	"dfs/sched/plane/link"
	"dfs/sched/runner"
	"dfs/sched/trust"
	"dfs/sched/worker"
)

// Names in the data directory.
const (
	socketName   = control.SocketName
	lockName     = "plane.lock"
	attemptsName = "attempts" // see runner.Options.Records
)

const connsMax = 4096 // connections to the socket; most of them wait for something

func main() {
	runner.Main() // does not return in a process that runs scripts for this one
	ctx, stop := cli.UntilSignal(context.Background())
	code := cli.Main(ctx, rootCommand(), os.Stderr)
	stop()
	os.Exit(code)
}

func rootCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dfsplane",
		Short: "the control plane beside dfsd",
		Long: `Run a peer's control plane. "dfsd up" starts dfsplane as a separate process alongside the daemon.

It serves the key-value store, queues, semaphores, resources and simulated memories on DATA/plane.sock, for dfsctl
kv|queue|sem|bank|mem|deadlock. It also runs the tasks that the cluster assigns to this machine.`,
		Args: cobra.NoArgs,
	}

	c.CompletionOptions.DisableDefaultCmd = true
	c.Flags().String("data", "", "the peer's data directory (default: the service's or the user's)")
	listen := c.Flags().String("listen", "127.0.0.1:9000", "HOST:PORT of the JSON protocol, or off")
	allowWithoutToken := c.Flags().Bool("open", false, "accept clients on that port without a token")
	weakerSandbox := c.PersistentFlags().Bool("weaker-sandbox", false,
		"run commands even if a sandbox layer is missing")
	users := c.Flags().String("map-user", "", "as for dfsd up")
	groups := c.Flags().String("map-group", "", "as for dfsd up")
	taskGroup := c.Flags().String("task-group", "", "as for dfsd up")
	taskNetwork := c.Flags().Bool("task-network", false, "as for dfsd up")
	taskLimits := c.Flags().String("task-limits", "{}", "task-cpus and task-memory of dfsd up, as JSON")
	var paths peerconf.Config
	c.Flags().StringVar(&paths.TaskPaths, "task-paths", "", "as for dfsd up")
	c.Flags().StringVar(&paths.Mount, "mount", "", "the peer's mount point, which --task-paths must not overlap")
	c.Flags().StringVar(&paths.UnlockFile, "unlock-file", "", "the peer's key file, which --task-paths must not cover")
	var noSandbox peerconf.NoSandboxSettings
	c.Flags().BoolVar(&noSandbox.Optional, "task-sandbox-optional", false, "task-sandbox optional of dfsd up")
	c.Flags().StringVar(&noSandbox.Trust, "task-trust", "", "as for dfsd up")
	c.Flags().StringVar(&noSandbox.Scratch, "task-scratch", "", "as for dfsd up")
	c.Flags().StringVar(&noSandbox.GPUs, "task-gpus", "", "as for dfsd up")
	supervised := c.Flags().Bool("supervised", false, "exit when standard input closes")
	locked := c.Flags().Bool("locked", false, "read the key of the peer's locked identity from standard input")

	c.RunE = func(c *cobra.Command, _ []string) error {
		data, err := peerconf.ResolveData(c.Flags(), os.LookupEnv)
		if err != nil {
			return err
		}

		ctx, stop := context.WithCancel(c.Context())
		defer stop()
		paths.Data = data
		settings := sidecarSettings{
			dataDir:           data,
			listenAddr:        *listen,
			allowWithoutToken: *allowWithoutToken,
			weakerSandbox:     *weakerSandbox,
			taskGroup:         *taskGroup,
			taskNetwork:       *taskNetwork,
			paths:             paths,
			noSandbox:         noSandbox,
		}
		settings.ids, err = people.ParseIDs(*users, *groups)
		if err != nil {
			return err
		}

		if err := json.Unmarshal([]byte(*taskLimits), &settings.taskLimits); err != nil {
			return fault.WrapKind("task-limits", fault.Invalid, err)
		}
		if *locked {
			if _, err := io.ReadFull(c.InOrStdin(), settings.lockKey[:]); err != nil {
				return fault.New("plane", fault.Invalid, "no key on standard input: %v", err)
			}
		}
		if *supervised {
			// Standard input closes when the supervisor ends. This goroutine lasts as long as the process.
			go func() {
				io.Copy(io.Discard, c.InOrStdin())
				stop()
			}()
		}
		if err := peerconf.CheckOpen(*listen, *allowWithoutToken); err != nil {
			return err
		}
		return run(ctx, settings)
	}

	c.AddCommand(runtimesCommand(weakerSandbox))
	return c
}

// runtimesCommand is what `dfsd doctor` calls if no sidecar runs.
func runtimesCommand(weakerSandbox *bool) *cobra.Command {
	return &cobra.Command{
		Use:    "runtimes",
		Short:  "which programs this machine can run, as JSON",
		Args:   cobra.NoArgs,
		Hidden: true,
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := runner.New(runner.Options{Weaker: *weakerSandbox})
			if err != nil {
				return err
			}
			return json.NewEncoder(c.OutOrStdout()).Encode(abilitiesReport(r.Abilities(), r.WholeSandbox()))
		},
	}
}

// abilitiesReport returns the document from which `dfsd doctor` learns which programs run here.
func abilitiesReport(runtimes []runner.RuntimeAvailability, wholeSandbox bool) map[string]any {
	return map[string]any{"schema": 1, "runtimes": runtimes, "sandbox_incomplete": !wholeSandbox}
}

// sidecarSettings are the flags of the sidecar.
type sidecarSettings struct {
	dataDir, listenAddr              string
	allowWithoutToken, weakerSandbox bool
	taskGroup                        string
	taskNetwork                      bool
	taskLimits                       peerconf.TaskLimits
	paths                            peerconf.Config // for AllowedTaskPaths
	noSandbox                        peerconf.NoSandboxSettings
	ids                              people.IDs
	lockKey                          keylock.Key // of the peer's identity; zero if it is not locked
}

// run serves until ctx ends.
func run(ctx context.Context, settings sidecarSettings) error {
	data := settings.dataDir
	if err := peerconf.CheckVersion(ctx, data); err != nil {
		return err
	}

	// a killed sidecar may need a moment to release the lock
	lockCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
	lock, err := pidlock.TakeWithin(lockCtx, filepath.Join(data, lockName))
	cancel()
	if err != nil {
		return err
	}
	defer lock.Release()

	withdrawAddress(data) // of a sidecar that was killed
	l, err := localrpc.Listen(data, socketName)
	if err != nil {
		return err
	}

	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	taskRunner, err := runner.New(runner.Options{
		Weaker:  settings.weakerSandbox,
		Log:     logger,
		Scratch: settings.noSandbox.Scratch,
		Records: filepath.Join(data, attemptsName),
		Further: extraTaskPaths(settings.paths, logger),
	})
	if err != nil {
		return err
	}

	serviceCalls := &link.Holdable{Daemon: link.Dial(data)}
	service := control.New(link.CombineOps(serviceCalls), logger)
	findMount := mountFinder(data)
	server := &jobControlJSONServer{data: data, listenAddr: settings.listenAddr, log: logger}
	server.Gate, err = service.NewGate(data, settings.allowWithoutToken, findMount)
	if err != nil {
		return err
	}
	server.Lock = settings.lockKey

	addedAge, err := human.ParseDuration(cmp.Or(os.Getenv("DFS_ADDED_TASK_AGE"), "0s")) // only tests set it
	if err != nil {
		return fault.Wrap("DFS_ADDED_TASK_AGE", err)
	}

	deadline, err := newDeadline()
	if err != nil {
		logger.Warn("programs would go on if this process hung", "err", err)
	}

	cards := &cardFinder{log: logger}
	if cards.selected, err = gpu.ParseSelection(settings.noSandbox.GPUs); err != nil {
		return fault.WrapKind("task-gpus", fault.Invalid, err)
	}
	defer cards.close()

	launcher := launch.New(taskRunner, service)
	wholeSandbox := taskRunner.WholeSandbox()
	ctx, stop := context.WithCancel(ctx)
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	defer stop()

	registry := trust.Find(ctx, data)
	if registry != nil {
		launcher.Trusting = true
		goroutines.Go(func() {
			registry.Wait()
			stop() // ends the trusted tasks, also on a peer that outlives `dfsd dev`
		})
	}

	admission := settings.admission(taskRunner, registry != nil)
	taskWorker := worker.New(worker.Options{
		Daemon:        link.CombineOps(link.Dial(data)),
		Launcher:      launcher,
		Trust:         registry,
		Dir:           filepath.Join(data, "tasks"),
		Mount:         findMount,
		Gate:          server.Addr,
		Logger:        logger,
		IDs:           settings.ids,
		Cipher:        link.Dial(data).Cipher().Local,
		Deadline:      deadline,
		Rest:          link.Dial(data).ReportWhileIdle,
		MountHealth:   link.Dial(data).MountHealth,
		LogWriteBack:  link.Dial(data).LogWriteBack,
		AddedAge:      addedAge,
		WholeSandbox:  wholeSandbox,
		MemberNetwork: settings.taskNetwork,
		Admission:     admission,
		FindCards:     cards.findFunc(admission),
		Limits:        worker.Limits(settings.taskLimits),
	})

	server.onAddrChange = taskWorker.Changed
	service.Work(taskWorker)
	service.UseDaemon(admin.NewClient(data))
	service.UseOutputFetcher(link.Dial(data))

	serveHealth := func(w http.ResponseWriter, _ *http.Request) {
		report := abilitiesReport(launcher.Abilities(), wholeSandbox)
		report["gpus"] = cards.inventory.Load()
		report["health"] = "healthy"
		report["pid"] = os.Getpid()
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(report)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", serveHealth)
	service.Register(mux)
	addReloadRoutes(ctx, mux, &daemonHandover{
		worker:  taskWorker,
		service: service,
		calls:   serviceCalls,
		daemon:  link.Dial(data),
	})

	start := func(ctx context.Context, run func(context.Context) error) {
		goroutines.Go(func() {
			if err := run(ctx); err != nil {
				logger.Error("a part of the control plane has ended", "err", err)
				stop()
			}
		})
	}

	// The service and the runner outlive the worker, because programs may use them while they end.
	serviceCtx, stopService := context.WithCancel(context.WithoutCancel(ctx))
	start(serviceCtx, service.Run)
	start(serviceCtx, taskRunner.Run)
	start(ctx, server.Run)
	start(ctx, func(ctx context.Context) error { return watchMount(ctx, findMount, taskWorker.Changed) })
	start(ctx, func(ctx context.Context) error {
		defer stopService()
		return taskWorker.Run(ctx)
	})

	if settings.taskGroup != "" {
		memberMux := http.NewServeMux()
		memberMux.HandleFunc("GET /health", serveHealth) // every user may run `dfsd doctor`
		memberMux.Handle("/", service.Members(settings.taskGroup))
		goroutines.Go(func() {
			if err := serveMembers(ctx, data, memberMux, logger); err != nil {
				logger.Warn("the members of the task-group cannot run tasks", "err", err)
			}
		})
	}
	return serve(ctx, l, mux, service.OwnerCaller, logger)
}

// extraTaskPaths checks task-paths anew for each task, because links change and disks are added while the peer runs.
func extraTaskPaths(c peerconf.Config, logger *slog.Logger) func() map[string]string {
	var warn sync.Once
	return func() map[string]string {
		shown, err := c.AllowedTaskPaths()
		if err != nil {
			warn.Do(func() { logger.Warn("tasks do not see all of task-paths", "err", err) })
		}
		return shown
	}
}

func serveMembers(ctx context.Context, data string, h http.Handler, logger *slog.Logger) error {
	if os.Getuid() != 0 {
		return fault.New("task-group", fault.Permission, "only a peer of root can act for other users")
	}
	l, err := admin.ListenPublic(control.MemberSocket(data))
	if err != nil {
		return err
	}
	return serve(ctx, l, h, control.Caller, logger)
}

// serve answers on a socket until ctx ends.
func serve(ctx context.Context, l net.Listener, h http.Handler, caller func(context.Context, net.Conn) context.Context,
	logger *slog.Logger) error {
	s := &http.Server{
		Handler:     localrpc.LimitRequestTime(h),
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: caller,
		ErrorLog:    slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	localrpc.LimitServerTo(s, connsMax)
	return fault.Wrap("plane", localrpc.Serve(ctx, []*http.Server{s}, []net.Listener{l}))
}
