package planecmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

// The command quota also serves directories, so dfsctl builds it from these parts.

// ListQuotas returns the quotas of all accounts.
func ListQuotas(c *cobra.Command) ([]control.Quota, error) {
	d, err := callPlane[control.Quotas](c, "quota/list", struct{}{})
	return d.Quotas, err
}

// GetQuota prints the quota of the account args[0].
func GetQuota(c *cobra.Command, args []string) error {
	return callAndPrint(c, "quota/get", control.QuotaAsk{Account: args[0]}, func(w io.Writer, q control.Quota) {
		WriteQuotas(w, q)
	})
}

// SetQuota gives the account args[0] the limits in the other arguments.
func SetQuota(c *cobra.Command, args []string) error {
	limits, err := parseLimits(human.JoinSettings(args[1:]))
	if err != nil {
		return err
	}
	req := control.QuotaAsk{Account: args[0], Limits: limits}
	return callAndPrint(c, "quota/set", req, func(w io.Writer, q control.Quota) {
		WriteQuotas(w, q)
		if limits[plane.OfBytes] != nil {
			fmt.Fprintln(w, "note: this limits the bytes in dfsctl kv, and is no limit on files; "+
				"for files: dfsctl quota set DIR bytes=SIZE")
		}
	})
}

// RemoveQuota removes all limits of the account args[0].
func RemoveQuota(c *cobra.Command, args []string) error {
	quota, err := callPlane[control.Quota](c, "quota/get", control.QuotaAsk{Account: args[0]})
	if err != nil {
		return err
	}

	// A cluster of an earlier level knows only the first three limits, and refuses to lift others.
	settings := []string{args[0], "tasks=none,keys=none,bytes=none"}
	for _, resource := range runLimitColumns {
		if _, isSet := quota.Limits[resource]; isSet {
			settings = append(settings, resource+"=none")
		}
	}
	return SetQuota(c, settings)
}

// CompleteAccount completes the names of accounts.
var CompleteAccount = newCompleter("quota/list", func(d control.Quotas) (names []string) {
	for _, q := range d.Quotas {
		names = append(names, q.Account)
	}
	return names
})

// parseLimits reads limits such as tasks=100/1h,keys=none.
func parseLimits(text string) (map[string]*control.QuotaLimit, error) {
	limits := map[string]*control.QuotaLimit{}
	for _, part := range human.SplitSettings(text) {
		resource, value, _ := strings.Cut(part, "=")
		resource = strings.ReplaceAll(human.NormalizeWord(resource), "_", "-")
		value = strings.TrimSpace(value)
		if resource == "files" {
			return nil, cli.Hint(fault.New("quota", fault.Invalid, "an account has no limit on files"),
				"dfsctl quota set DIR %s", cli.Printable(part))
		}
		if human.IsNoLimit(value) {
			limits[resource] = nil
			continue
		}

		l, err := parseLimit(resource, value)
		if errors.Is(err, human.ErrFraction) {
			return nil, human.FractionError("quota", part)
		}
		if err != nil {
			return nil, fault.New("quota", fault.Invalid, "%q: write tasks=100/1h, keys=1000, bytes=4M, cpus=8, "+
				"gpus=1, time=12h, default-memory=2G, or =none", part)
		}
		limits[resource] = &l
	}
	return limits, nil
}

func parseLimit(resource, value string) (l control.QuotaLimit, err error) {
	switch resource {
	case plane.OfTime:
		d, err := human.ParseDuration(value)
		return control.QuotaLimit{Most: uint64(d)}, err
	case plane.OfCPUs, plane.OfGPUs:
		l.Most, err = strconv.ParseUint(human.StripSeparators(value), 10, 32)
		return l, err
	case plane.OfTasks:
		var period string
		value, period, _ = strings.Cut(value, "/")
		if l.Within, err = human.ParseDuration(period); err != nil {
			return l, err
		}
	}

	n, err := human.ParseSize(value)
	l.Most = uint64(n)
	return l, err
}

// runLimitColumns has the limits that the table of accounts shows only if an account has one of them.
var runLimitColumns = []string{plane.OfCPUs, plane.OfGPUs, plane.OfTime, plane.OfDefaultMemory}

func hasRunLimit(q control.Quota) bool {
	return slices.ContainsFunc(runLimitColumns, func(resource string) bool {
		_, isSet := q.Limits[resource]
		return isSet
	})
}

// WriteQuotas prints a table of accounts.
func WriteQuotas(w io.Writer, qs ...control.Quota) {
	withRunLimits := slices.ContainsFunc(qs, hasRunLimit)
	fmt.Fprint(w, "ACCOUNT\tTASKS\tKEYS\tBYTES")
	if withRunLimits {
		fmt.Fprint(w, "\t", strings.ToUpper(strings.Join(runLimitColumns, "\t")))
	}
	fmt.Fprintln(w)

	for _, q := range qs {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s", cli.Printable(q.Account), formatUsage(q, plane.OfTasks, q.Tasks),
			formatUsage(q, plane.OfKeys, q.Keys), formatUsage(q, plane.OfBytes, q.Bytes))
		if withRunLimits {
			fmt.Fprintf(w, "\t%s\t%s\t%s\t%s", formatUsage(q, plane.OfCPUs, q.CPUs),
				formatUsage(q, plane.OfGPUs, q.GPUs), formatUsage(q, plane.OfTime, 0),
				formatUsage(q, plane.OfDefaultMemory, 0))
		}
		fmt.Fprintln(w)
	}
}

// durationInWords returns a text such as "2 days".
func durationInWords(d time.Duration) string {
	if day := 24 * time.Hour; d%day == 0 {
		return clock.InWords(fmt.Sprintf("%dd", d/day))
	}
	return clock.InWords(d.String())
}

// formatUsage returns the usage and the limit of an account.
func formatUsage(q control.Quota, resource string, used uint64) string {
	l, limited := q.Limits[resource]
	switch {
	case !limited && (resource == plane.OfTasks || resource == plane.OfTime || resource == plane.OfDefaultMemory):
		return "-" // no usage is counted
	case !limited:
		return strconv.FormatUint(used, 10)
	case l.Within > 0:
		return fmt.Sprintf("%d of %d within %s", used, l.Most, durationInWords(l.Within))
	case resource == plane.OfTime:
		return durationInWords(time.Duration(l.Most))
	case resource == plane.OfDefaultMemory:
		return human.FormatLimit(int64(l.Most))
	case resource == plane.OfBytes:
		return human.FormatUsedOf(int64(used), int64(l.Most))
	}
	return fmt.Sprintf("%d of %d", used, l.Most)
}
