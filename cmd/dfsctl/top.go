package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/planecmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/control"
)

const (
	topRefreshInterval = 2 * time.Second  // between two pictures
	topRequestTimeout  = 10 * time.Second // for the status, and again for the tasks and for the mounts
)

// topReport is what top shows.
type topReport struct {
	Schema int              `json:"schema"`
	Status admin.Status     `json:"status"`
	Work   control.RunQueue `json:"work"`
	Tasks  []topTask        `json:"tasks"`                // that run, the longest first
	NoWork string           `json:"work_error,omitempty"` // why Work and Tasks are unknown

	admin.MountLoads
	NoMounts string `json:"mounts_error,omitempty"` // why Mounts is unknown
}

type topTask struct {
	ID       string  `json:"id"`
	Name     string  `json:"name"`
	Owner    string  `json:"owner"`
	Peer     string  `json:"peer"`
	Running  float64 `json:"execution_seconds"`
	Expected float64 `json:"expected_seconds"` // 0: unknown
	Label    string  `json:"label,omitempty"`
	Login    string  `json:"owner_name,omitempty"`

	Live *control.LiveUsage `json:"live"`
}

func (x *app) topCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "top",
		Short: "show load, running tasks, and the busiest users and programs",
		Long: `Show each peer's load and disk usage, the running tasks, and the busiest users and programs of each
mount, every two seconds until Ctrl-C. With --json or without a terminal, print them once.

The mounts count operations and bytes only while top runs, so the first output takes a second. Calls that the kernel
answers from its cache are not counted. Tasks appear by ID.

You see your own programs. Root and the daemon's user see those of all users. An admin peer shows the mounts of all
machines, and any other peer only its own.`,
		Args: cobra.NoArgs,
	}

	c.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		f, interactive := c.OutOrStdout().(*os.File)
		interactive = interactive && !x.json && term.IsTerminal(int(f.Fd()))
		for {
			doc, err := fetchTopReport(c, client)
			if interactive && c.Context().Err() != nil {
				return nil
			}
			if err != nil && !interactive {
				return locate.HintIfNotRunning(client, err)
			}

			if interactive {
				fmt.Fprint(f, "\033[H\033[2J")
			}
			if err != nil { // a daemon that restarts comes back
				cli.PrintError(c.ErrOrStderr(), "dfsctl", locate.HintIfNotRunning(client, err))
			} else if err := x.printResult(c, doc, func(w io.Writer) { printTop(w, doc) }); err != nil || !interactive {
				return err
			}
			if !clock.Sleep(c.Context(), topRefreshInterval) {
				return nil
			}
		}
	})
	return c
}

func fetchTopReport(c *cobra.Command, client *admin.Client) (doc topReport, err error) {
	doc = topReport{Schema: admin.Schema, Tasks: []topTask{}}
	ctx, cancel := context.WithTimeout(c.Context(), topRequestTimeout)
	defer cancel()
	doc.Status, err = client.Status(ctx)
	if err != nil {
		return doc, err
	}

	doc.MountLoads, err = fetchMountLoads(c, client)
	if err != nil { // the daemon may be older than this program
		doc.Mounts = []admin.MountLoad{}
		doc.NoMounts = fault.Text(err)
	}

	var tasks control.Tasks
	doc.Work, tasks, err = fetchRunQueue(c)
	if err != nil { // the drive works without a control plane
		doc.NoWork = fault.Text(err)
	}
	for _, t := range tasks.Tasks {
		if t.State == "running" {
			doc.Tasks = append(doc.Tasks,
				topTask{t.ID, t.Name, t.Owner, t.Peer, t.Execution, t.Expected, t.Label, t.Login, t.Live})
		}
	}
	slices.SortStableFunc(doc.Tasks, func(a, b topTask) int { return cmp.Compare(b.Running, a.Running) })
	return doc, nil
}

func fetchMountLoads(c *cobra.Command, client *admin.Client) (admin.MountLoads, error) {
	ctx, cancel := context.WithTimeout(c.Context(), topRequestTimeout)
	defer cancel()
	return client.MountLoads(ctx)
}

// fetchRunQueue asks the control plane for its queue, and for the tasks if any run.
func fetchRunQueue(c *cobra.Command) (queue control.RunQueue, tasks control.Tasks, err error) {
	data, err := peerconf.ChosenData(c)
	if err != nil {
		return queue, tasks, err
	}
	client := control.NewClient(data)
	ctx, cancel := context.WithTimeout(c.Context(), topRequestTimeout)
	defer cancel()
	if err = client.Ask(ctx, "sched/queue", struct{}{}, &queue); err == nil && queue.Running > 0 {
		err = client.Ask(ctx, "task/list", struct{}{}, &tasks)
		client.AddLiveUsage(ctx, tasks.Tasks)
	}
	return queue, tasks, err
}

func printTop(w io.Writer, doc topReport) {
	st := doc.Status
	fmt.Fprintf(w, "%s is %s", st.Cluster.Name, formatCondition(st.Cluster))
	if st.Cluster.Reason != "" {
		fmt.Fprintf(w, ": %s", st.Cluster.Reason)
	}
	if doc.NoWork != "" {
		fmt.Fprintf(w, "\ntasks: unknown (%s)\n\n", doc.NoWork)
	} else {
		fmt.Fprintf(w, "\ntasks: %d run, %d wait\n\n", doc.Work.Running, doc.Work.Pending)
	}

	fmt.Fprintln(w, "PEER\tSTATE\tSTORED\tFULL\t\tTASKS\tOTHER WORK\tFREE MEMORY")
	for _, p := range sortPeers(st.Peers) {
		fullPercent := 0
		if p.CapacityBytes > 0 {
			fullPercent = int(100 * p.StoredBytes / p.CapacityBytes)
		}

		tasks := "-"
		busyCPUs := "-"
		memory := "-"
		i := slices.IndexFunc(doc.Work.Peers, func(w control.WorkingPeer) bool { return w.Peer == p.Name })
		if i >= 0 && p.State != cluster.Dead.String() {
			worker := doc.Work.Peers[i]
			tasks = fmt.Sprintf("%d of %d", len(worker.Running), worker.Slots)
			busyCPUs = fmt.Sprintf("%.1f CPUs", worker.Busy)
			memory = cluster.FormatBytes(int64(worker.Memory))
		}

		fmt.Fprintf(w, "%s\t%s\t%s\t%d %%\t%-10s\t%s\t%s\t%s\n", p.Name, p.StateText(),
			cluster.FormatBytes(p.StoredBytes),
			fullPercent, strings.Repeat("|", min(fullPercent, 100)/10), tasks, busyCPUs, memory)
	}

	printTopCards(w, doc.Work.Peers)
	printTopTasks(w, doc.Tasks)
	if doc.NoMounts != "" {
		fmt.Fprintf(w, "\nbusiest users and programs: unknown (%s)\n", doc.NoMounts)
	} else {
		printMountLoads(w, doc.MountLoads)
	}
}

func printTopTasks(w io.Writer, tasks []topTask) {
	if len(tasks) == 0 {
		return
	}
	fmt.Fprintln(w, "\nTASK\tPROGRAM\tMACHINE\tOWNER\tTIME\tEXPECTED\tCPU\tMEMORY")
	for _, t := range tasks[:min(len(tasks), 20)] {
		expected := "-"
		if t.Expected > 0 {
			expected = wholeSeconds(t.Expected).String()
		}
		cpu, memory := planecmd.FormatLiveUsage(t.Live)
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%v\t%s\t%s\t%s\n", t.ID, cli.Printable(cmp.Or(t.Label, t.Name)), t.Peer,
			cmp.Or(t.Login, t.Owner), wholeSeconds(t.Running), expected, cpu, memory)
	}
	if more := len(tasks) - 20; more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
}

func wholeSeconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Second)
}
