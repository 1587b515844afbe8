package simcmd

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"dfs/blockstore/placement"
	"dfs/cluster/absence"
	"dfs/cluster/redundancy"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/cluster"
)

const runsMax = 1_000_000

func redundancyCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "redundancy",
		Short: "simulate years of a cluster: failures, repair, rebalancing, and the probability of data loss",
		Long: `Simulate years of a cluster's life, and estimate the probability of data loss. Placement, erasure
coding, repair and rebalancing follow the same decisions as in dfsd.

The simulation first writes the data. Then --failures percent of the peers fail at random each year, and are replaced
by empty ones. With --trace FILE (- for standard input), events come from a file, and random failures occur only if
you pass --years or --failures. Each line has a time, a verb, and a peer's number or a size:
  10d die 3        peer 3 is lost with its disk
  10d away 3       peer 3 is unreachable; "stop 3": it was stopped; "back 3": it returns with its data
  20d join 8T      a new peer with this capacity joins; by default it is as large as the others
  30d drain 5      all data is moved off peer 5
  40d write 500G   new data is written; "delete 500G" deletes the oldest data

The probability of data loss is computed both from many simulated clusters and with the usual formula for rare
failures.`,
		Args: cobra.NoArgs,
	}

	f := c.Flags()
	f.SortFlags = false
	f.Int("peers", 10, "number of peers at the start, up to 1000")
	f.String("layout", "copies=2", "layout of all data, as for dfsctl layout set")
	human.Size.Flag(f, "capacity", "4T", "capacity of each peer")
	f.Float64("fill", 50, "percentage of the capacity in use")
	f.Float64("years", 1, "years to simulate")
	f.Float64("failures", 4, "annual failure rate of peers, in percent")
	human.Timeout.Flag(f, "replace-after", "1d", "time after which a lost peer is replaced by an empty one; 0: never")
	f.Int("zones", 1, "number of zones, with equally many peers")
	human.Rate.Flag(f, "rate", "100M", "bytes copied per second, as --repair-rate of dfsd")
	human.Duration.Flag(f, "repair-after", "10m", "as for dfsd")
	human.Duration.Flag(f, "repair-after-stop", "24h", "as for dfsd")
	f.Int("runs", 1000, "number of simulated clusters for the probability of data loss; 0: none")
	f.Uint64("seed", 1, "seed for the random failures")
	peerconf.PathFlag(f, "trace", "", "file with the events, - is standard input")

	c.RunE = func(c *cobra.Command, _ []string) error {
		doc, err := simulateRedundancy(c, f)
		if err != nil {
			return asUsageError(c, err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { writeRedundancyResult(w, doc) })
	}
	return c
}

type dataLossSimResult struct {
	Schema  int        `json:"schema"`
	Layout  string     `json:"layout"`
	Years   float64    `json:"years"`
	Seed    uint64     `json:"seed"`
	Peers   int        `json:"peers"` // at the end
	Deaths  int        `json:"deaths"`
	Lost    int64      `json:"lost_bytes"`
	Fill    minMeanMax `json:"fill_percent"`
	Traffic struct {
		Written    int64 `json:"written"`
		Converted  int64 `json:"converted"`
		Repaired   int64 `json:"repaired"`
		Rebalanced int64 `json:"rebalanced"`
	} `json:"traffic_bytes"`
	Repair *minMeanMax       `json:"repair_seconds"` // from a death until its repair ends; null: nobody died
	Loss   *lossProbability  `json:"loss"`           // null with --runs 0 or without failures
	Events []redundancyEvent `json:"events"`
}

type minMeanMax struct {
	Least float64 `json:"least"`
	Mean  float64 `json:"mean"`
	Most  float64 `json:"most"`
}

// lossProbability has the probabilities that any data is lost in that time.
type lossProbability struct {
	Simulated float64 `json:"simulated"`
	Formula   float64 `json:"formula"`
	Runs      int     `json:"runs"`
	Close     int     `json:"close"` // runs in which one more failure could have lost data
}

type redundancyEvent struct {
	Seconds float64 `json:"seconds"` // since the data was written
	Text    string  `json:"text"`
}

func simulateRedundancy(c *cobra.Command, flags *pflag.FlagSet) (doc dataLossSimResult, err error) {
	config, err := redundancyConfig(c, flags)
	if err != nil {
		return doc, err
	}

	runs, _ := flags.GetInt("runs")
	if runs < 0 || runs > runsMax {
		return doc, usageError(c, "--runs %d: 0 to %d", runs, runsMax)
	}

	result, err := redundancy.Run(config)
	if err != nil {
		return doc, err
	}

	doc = dataLossSimResult{
		Schema: 1,
		Layout: config.Layout.String(),
		Years:  config.Years,
		Seed:   config.Seed,
		Peers:  result.Peers,
		Deaths: result.Deaths,
		Lost:   result.Lost,
		Fill:   minMeanMax{100 * result.Least, 100 * result.Mean, 100 * result.Most},
		Events: []redundancyEvent{},
	}
	doc.Traffic.Written = result.Traffic.Written
	doc.Traffic.Converted = result.Traffic.Converted
	doc.Traffic.Repaired = result.Traffic.Repaired
	doc.Traffic.Rebalanced = result.Traffic.Balanced
	if n := len(result.Repairs); n > 0 {
		doc.Repair = &minMeanMax{
			Least: slices.Min(result.Repairs).Seconds(),
			Most:  slices.Max(result.Repairs).Seconds(),
		}
		for _, d := range result.Repairs {
			doc.Repair.Mean += d.Seconds() / float64(n)
		}
	}

	for _, e := range result.Log {
		doc.Events = append(doc.Events, redundancyEvent{e.At.Seconds(), e.Text})
	}

	if runs > 0 && config.Failures > 0 && config.Years > 0 {
		odds, err := redundancy.Risk(config, runs)
		if err != nil {
			return doc, err
		}
		doc.Loss = &lossProbability{odds.Simulated, odds.Formula, odds.Runs, odds.Close}
	}
	return doc, nil
}

// redundancyConfig reads the flags and the trace.
func redundancyConfig(c *cobra.Command, flags *pflag.FlagSet) (config redundancy.SimulationConfig, err error) {
	if flags.Changed("trace") {
		config.Steps, err = readSteps(c, flags)
		if err != nil {
			return config, err
		}
	}

	config.Peers, _ = flags.GetInt("peers")
	config.Years, _ = flags.GetFloat64("years")
	config.Failures, _ = flags.GetFloat64("failures")
	config.Fill, _ = flags.GetFloat64("fill")
	config.Zones, _ = flags.GetInt("zones")
	config.Seed, _ = flags.GetUint64("seed")
	config.Fill /= 100
	config.Failures /= 100

	if flags.Changed("trace") && !flags.Changed("years") && !flags.Changed("failures") {
		config.Years = 0
		config.Failures = 0
	}

	text := func(name string) string { s, _ := flags.GetString(name); return s }
	config.Layout, err = placement.ParseLayout(human.PlainLayout(text("layout")))
	if err != nil {
		return config, err
	}
	config.Capacity, err = human.ParseSize(text("capacity"))
	if err != nil {
		return config, err
	}
	config.Rate, err = human.ParseRate(text("rate"))
	if err != nil {
		return config, err
	}

	config.Grace = absence.Default
	for name, to := range map[string]*time.Duration{
		"replace-after":     &config.Replace,
		"repair-after":      &config.Grace.Vanished,
		"repair-after-stop": &config.Grace.Planned,
	} {
		*to, err = human.ParseDuration(text(name))
		if err != nil {
			return config, err
		}
	}
	return config, nil
}

var redundancyTraceFlags = traceFlagRules{settings: []string{"peers", "layout", "capacity", "fill", "years", "failures",
	"replace-after", "zones", "rate", "repair-after", "repair-after-stop", "runs", "seed"}}

// readSteps returns the events of the trace, and sets its flags.
func readSteps(c *cobra.Command, flags *pflag.FlagSet) (steps []redundancy.ScenarioEvent, err error) {
	name, _ := flags.GetString("trace")
	problem, err := readTrace(c, name)
	if err != nil {
		return nil, err
	}
	if err := redundancyTraceFlags.apply(flags, problem); err != nil {
		return nil, err
	}

	lines, err := eventLines(problem)
	if err != nil {
		return nil, withEncodingAdvice(err, problem)
	}
	if len(lines) == 0 { // no error, because releases have accepted it
		fmt.Fprintln(c.ErrOrStderr(), `note: the trace has no events; write lines such as "10d die 3"`)
	}

	for _, l := range lines {
		s, err := redundancy.ScenarioEventParser{
			Duration: human.ParseDuration,
			Size:     human.ParseSize,
			Number:   l.Number64,
			Wrong:    l.Errorf,
		}.Read(l.Words)
		if err != nil {
			return nil, withEncodingAdvice(err, problem)
		}
		steps = append(steps, s)
	}
	redundancy.SortByTime(steps)
	return steps, nil
}

// eventsShownMax is how many events are printed; --json has more.
const eventsShownMax = 30

func writeRedundancyResult(w io.Writer, d dataLossSimResult) {
	if d.Lost > 0 {
		fmt.Fprintf(w, "%s of data are lost\n", cluster.FormatBytes(d.Lost))
	} else {
		fmt.Fprintln(w, "nothing is lost")
	}

	fmt.Fprintf(w, "peers\t%d in the end, %s\n", d.Peers, d.Layout)
	fmt.Fprintf(w, "full\t%.0f %% the emptiest, %.0f %% on average, %.0f %% the fullest\n", d.Fill.Least, d.Fill.Mean,
		d.Fill.Most)
	fmt.Fprintf(w, "written to disks\t%s repaired, %s rebalanced, %s new, %s erasure-coded\n",
		cluster.FormatBytes(d.Traffic.Repaired), cluster.FormatBytes(d.Traffic.Rebalanced),
		cluster.FormatBytes(d.Traffic.Written),
		cluster.FormatBytes(d.Traffic.Converted))
	if r := d.Repair; r != nil {
		fmt.Fprintf(w, "deaths\t%d; all data had its copies again after %s on average, %s at most\n", d.Deaths,
			formatDays(r.Mean), formatDays(r.Most))
	} else if d.Deaths > 0 {
		fmt.Fprintf(w, "deaths\t%d; some data still has too few copies\n", d.Deaths)
	}

	if l := d.Loss; l != nil {
		simulated := fmt.Sprintf("%.2g %%", 100*l.Simulated)
		if l.Close == 0 {
			simulated = "none came close"
		}
		fmt.Fprintf(w, "any loss in %s\t%s in %d simulated runs, %.2g %% by the formula for rare failures\n",
			formatYears(d.Years), simulated, l.Runs, 100*l.Formula)
	}

	if len(d.Events) == 0 {
		return
	}
	fmt.Fprintln(w, "\nAFTER\tWHAT")
	for _, e := range d.Events[:min(len(d.Events), eventsShownMax)] {
		fmt.Fprintf(w, "%s\t%s\n", formatDays(e.Seconds), e.Text)
	}
	if more := len(d.Events) - eventsShownMax; more > 0 {
		fmt.Fprintf(w, "...\t%d more, with --json\n", more)
	}
}

func formatYears(n float64) string {
	if n == 1 {
		return "a year"
	}
	return fmt.Sprintf("%v years", n)
}

// formatDays writes a time as "12d 3h05m".
func formatDays(seconds float64) string {
	minutes := int(seconds / 60)
	if minutes < 1440 {
		return fmt.Sprintf("%dh%02dm", minutes/60, minutes%60)
	}
	return fmt.Sprintf("%dd %dh%02dm", minutes/1440, minutes/60%24, minutes%60)
}
