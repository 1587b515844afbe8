package planecmd

import (
	"errors"
	"fmt"
	"io"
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
	return SetQuota(c, []string{args[0], "tasks=none,keys=none,bytes=none"})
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
		resource = strings.ToLower(strings.TrimSpace(resource))
		value = strings.TrimSpace(value)
		if resource == "files" {
			return nil, cli.Hint(fault.New("quota", fault.Invalid, "an account has no limit on files"),
				"dfsctl quota set DIR %s", cli.Printable(part))
		}
		if human.IsNoLimit(value) {
			limits[resource] = nil
			continue
		}

		l := &control.QuotaLimit{}
		number, period, hasPeriod := strings.Cut(value, "/")
		n, err := human.ParseSize(number)
		if errors.Is(err, human.ErrFraction) {
			return nil, human.FractionError("quota", part)
		}
		if err == nil && hasPeriod {
			l.Within, err = human.ParseDuration(period)
		}
		if err != nil || hasPeriod != (resource == plane.OfTasks) {
			return nil, fault.New("quota", fault.Invalid, "%q: write tasks=100/1h, keys=1000, bytes=4M, or =none", part)
		}

		l.Most = uint64(n)
		limits[resource] = l
	}
	return limits, nil
}

// WriteQuotas prints a table of accounts.
func WriteQuotas(w io.Writer, qs ...control.Quota) {
	fmt.Fprintln(w, "ACCOUNT\tTASKS\tKEYS\tBYTES")
	for _, q := range qs {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", cli.Printable(q.Account), formatUsage(q, plane.OfTasks, q.Tasks),
			formatUsage(q, plane.OfKeys, q.Keys), formatUsage(q, plane.OfBytes, q.Bytes))
	}
}

// formatUsage returns the usage and the limit of an account.
func formatUsage(q control.Quota, resource string, used uint64) string {
	l, limited := q.Limits[resource]
	switch {
	case !limited && resource == plane.OfTasks:
		return "-" // usage is not counted without a limit
	case !limited:
		return strconv.FormatUint(used, 10)
	case l.Within > 0:
		within := l.Within.String()
		if day := 24 * time.Hour; l.Within%day == 0 {
			within = fmt.Sprintf("%dd", l.Within/day)
		}
		return fmt.Sprintf("%d of %d within %s", used, l.Most, clock.InWords(within))
	case resource == plane.OfBytes:
		return human.FormatUsedOf(int64(used), int64(l.Most))
	}
	return fmt.Sprintf("%d of %d", used, l.Most)
}
