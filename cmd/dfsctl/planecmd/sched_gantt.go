package planecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfsctl/simcmd"
	"dfs/cmd/internal/cli"
	"dfs/osmodel/draw"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// ganttLane is a slot of a peer with the tasks that ran in it.
type ganttLane struct {
	Peer  string     `json:"peer"`
	Tasks []ganttBar `json:"tasks"`
}

type ganttBar struct {
	Task  string `json:"id"`
	Name  string `json:"name"`
	Start int64  `json:"start"` // milliseconds after the first task started
	End   int64  `json:"end"`

	Running bool   `json:"running,omitempty"` // End is now
	Label   string `json:"label,omitempty"`
}

func (b ganttBar) shownName() string { return cmp.Or(b.Label, b.Name) }

type ganttChart struct {
	Schema int         `json:"schema"`
	Lanes  []ganttLane `json:"lanes"`
}

// assignLanes puts tasks into as few rows as possible, so that tasks of one row did not run at the same time.
func assignLanes(tasks []control.TaskInfo) (lanes []ganttLane) {
	first := startMillis(tasks[0])
	for _, t := range tasks {
		bar := ganttBar{t.ID, t.Name, startMillis(t) - first, startMillis(t) - first + max(1, int64(t.Execution*1000)),
			t.State == "running", t.Label}
		i := slices.IndexFunc(lanes, func(l ganttLane) bool {
			return l.Peer == t.Peer && l.Tasks[len(l.Tasks)-1].End <= bar.Start
		})
		if i < 0 {
			i = len(lanes)
			lanes = append(lanes, ganttLane{Peer: t.Peer})
		}
		lanes[i].Tasks = append(lanes[i].Tasks, bar)
	}
	slices.SortStableFunc(lanes, func(a, b ganttLane) int { return cmp.Compare(a.Peer, b.Peer) })
	return lanes
}

const (
	taskMarks = "123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	rowsMax   = 24 // more rows, or more tasks than marks, are drawn as one curve for each peer
	peersMax  = 24 // rows of curves
	nameMax   = 20 // characters of a task's name below a drawing
)

func schedGanttCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "gantt",
		Short: "draw a Gantt chart of each peer's tasks",
		Args:  cobra.NoArgs,
		Long: `Draw a Gantt chart of the newest tasks at the terminal's width, with one row per concurrent task on
each peer. For many tasks, it shows how many ran on each peer instead.`,
	}

	filter := control.TaskFilter{}
	svg := addHistoryFlags(c, &filter, 30)
	allTasks := c.Flags().Bool("all", false, "include all tasks in the history")
	withRunning := c.Flags().Bool("running", false, "include running tasks")
	c.MarkFlagsMutuallyExclusive("all", "limit")

	c.RunE = func(c *cobra.Command, _ []string) error {
		if *allTasks {
			filter.Limit = plane.TasksRemembered
		}

		var tasks []control.TaskInfo
		var err error
		if *withRunning {
			tasks, err = runningTasks(c, filter.Peer)
		}
		if err == nil {
			tasks, err = fetchStartedTasks(c, filter, tasks...)
		}
		if err != nil {
			return err
		}

		chart := assignLanes(tasks)
		if *svg != "" {
			if err := simcmd.WritePicture(c, *svg, drawLanes(chart)); err != nil {
				return err
			}
		}
		return cli.PrintResult(c, ganttChart{1, chart}, func(w io.Writer) { writeGantt(w, chart, terminalWidth(c)) })
	}
	return c
}

// runningTasks returns the tasks that run on a peer, or with "" on all.
func runningTasks(c *cobra.Command, peer string) ([]control.TaskInfo, error) {
	d, err := callPlane[control.Tasks](c, "task/list", control.TaskPage{})
	return slices.DeleteFunc(d.Tasks, func(t control.TaskInfo) bool {
		return t.State != "running" || (peer != "" && t.Peer != peer)
	}), err
}

func chartEnd(lanes []ganttLane) (end int64) {
	for _, l := range lanes {
		end = max(end, l.Tasks[len(l.Tasks)-1].End)
	}
	return end
}

// writeGantt draws tasks in lines of at most width characters. The number of lines is limited, however many tasks there
// are.
func writeGantt(w io.Writer, lanes []ganttLane, width int) {
	tasks := 0
	nameWidth := 0
	for _, l := range lanes {
		tasks += len(l.Tasks)
		nameWidth = max(nameWidth, len(l.Peer))
	}

	fmt.Fprintf(w, "%d tasks in %s\n", tasks, formatBrief(time.Duration(chartEnd(lanes))*time.Millisecond))
	if tasks <= len(taskMarks) && len(lanes) <= rowsMax {
		writeLanes(w, lanes, max(width-nameWidth-2, 20), width)
	} else {
		writeLoads(w, lanes, max(width-nameWidth-2, 20))
	}
}

// writeLanes draws a row for each lane. Each task has its character.
func writeLanes(w io.Writer, lanes []ganttLane, chartWidth, width int) {
	end := chartEnd(lanes)
	n := 0
	columns := int64(chartWidth)
	var legend []string
	for _, l := range lanes {
		row := []byte(strings.Repeat(".", chartWidth))
		for _, bar := range l.Tasks {
			mark := taskMarks[n]
			n++
			name := shorten(cli.Printable(bar.shownName()), nameMax)
			legend = append(legend, fmt.Sprintf("%c %s %s", mark, bar.Task, name))
			from := int(bar.Start * columns / max(end, 1))
			for i := from; i < min(chartWidth, max(from+1, int(bar.End*columns/max(end, 1)))); i++ {
				row[i] = mark
			}
		}
		fmt.Fprintf(w, "%s\t%s\n", l.Peer, row)
	}
	writeWrapped(w, legend, width)
}

// writeLoads draws for each peer how many tasks it ran over time. Of very many peers it draws the busiest.
func writeLoads(w io.Writer, lanes []ganttLane, chartWidth int) {
	type peerLoad struct {
		peer       string
		tasks      int
		busyMillis int64
		curve      sparkline
	}

	var peers []*peerLoad
	end := chartEnd(lanes)
	peak := 0.0
	for _, l := range lanes { // ordered by peer
		if len(peers) == 0 || peers[len(peers)-1].peer != l.Peer {
			peers = append(peers, &peerLoad{peer: l.Peer, curve: newSparkline(chartWidth, end)})
		}
		p := peers[len(peers)-1]
		for _, bar := range l.Tasks {
			p.tasks++
			p.busyMillis += bar.End - bar.Start
			p.curve.add(bar.Start, bar.End, 1)
		}
		peak = max(peak, p.curve.peak())
	}
	slices.SortStableFunc(peers, func(a, b *peerLoad) int { return cmp.Compare(b.busyMillis, a.busyMillis) })
	shown := peers[:min(len(peers), peersMax)]
	slices.SortFunc(shown, func(a, b *peerLoad) int { return cmp.Compare(a.peer, b.peer) })
	for _, p := range shown {
		fmt.Fprintf(w, "%s\t%s\n", p.peer, p.curve.render(peak))
	}
	writeScale(w, "running tasks", peak, chartWidth, end)

	fmt.Fprintln(w, "\nPEER\tTASKS\tAT ONCE\tMEAN TIME")
	for _, p := range shown {
		fmt.Fprintf(w, "%s\t%d\t%.1f\t%s\n", p.peer, p.tasks, float64(p.busyMillis)/float64(max(end, 1)),
			formatBrief(time.Duration(p.busyMillis)*time.Millisecond/time.Duration(p.tasks)))
	}
	if more := len(peers) - len(shown); more > 0 {
		fmt.Fprintf(w, "%d more peers had less to do\n", more)
	}
}

// writeWrapped writes words, separated by commas, in lines of at most width characters.
func writeWrapped(w io.Writer, words []string, width int) {
	line := ""
	for _, word := range words {
		if line != "" && len(line)+2+len(word) > width-1 {
			fmt.Fprintln(w, line+",")
			line = ""
		}
		if line != "" {
			line += ", "
		}
		line += word
	}
	fmt.Fprintln(w, line)
}

// shorten returns at most limit characters of a name.
func shorten(name string, limit int) string {
	if r := []rune(name); len(r) > limit {
		return string(r[:limit-1]) + "…"
	}
	return name
}

func drawLanes(lanes []ganttLane) *draw.Picture {
	const left, width, height, top = 110, 800, 30, 40
	end := chartEnd(lanes)
	p := &draw.Picture{Width: left + width + 20, Height: float64(top + height*len(lanes) + 30)}
	p.Text(left, 24, "start", 15, draw.Ink, fmt.Sprintf("tasks by peer, %s in all",
		time.Duration(end)*time.Millisecond))
	xOf := func(t int64) float64 { return left + float64(t)/float64(max(end, 1))*width }
	n := 0
	for i, l := range lanes {
		y := float64(top + height*i)
		p.Text(left-8, y+18, "end", 12, draw.Ink, l.Peer)
		for _, bar := range l.Tasks {
			title := bar.Task + " " + bar.shownName()
			p.Box(xOf(bar.Start), y, xOf(bar.End)-xOf(bar.Start), height-6, draw.Colour(n), title)
			n++
		}
	}
	return p
}
