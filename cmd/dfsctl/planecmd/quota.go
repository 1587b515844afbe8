package planecmd

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
	"dfs/sched/control"
	"dfs/sched/plane"
)

func quotaCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "the limits of all accounts, and what they use", Args: cobra.NoArgs}
	list.RunE = func(c *cobra.Command, _ []string) error {
		return planeDo(c, "quota/list", struct{}{}, func(w io.Writer, d control.Quotas) {
			writeQuotas(w, d.Quotas...)
		})
	}
	get := &cobra.Command{Use: "get ACCOUNT", Short: "the limits of an account, and what it uses",
		Args: cobra.ExactArgs(1), ValidArgsFunction: completeAccount}
	get.RunE = func(c *cobra.Command, args []string) error {
		return planeDo(c, "quota/get", control.QuotaAsk{Account: args[0]}, func(w io.Writer, q control.Quota) {
			writeQuotas(w, q)
		})
	}
	set := &cobra.Command{
		Use:   "set ACCOUNT LIMITS",
		Short: "change the limits of an account",
		Long: `set changes the limits that you name and leaves the others. ACCOUNT is user:NAME or peer:NAME;
user:* and peer:* apply to all accounts that have no such limit of their own. LIMITS are

  tasks=N/TIME         tasks submitted within TIME
  keys=N  bytes=SIZE   keys of the shared memory (dfsctl kv) and their bytes, counted for the account that set them last

The value "none" removes a limit.`,
		Example: `  dfsctl quota set user:ann tasks=100/1h,keys=1000,bytes=4M
  dfsctl quota set 'user:*' tasks=1000/1d`,
		Args: cobra.ExactArgs(2), ValidArgsFunction: completeAccount,
	}
	set.RunE = func(c *cobra.Command, args []string) error {
		limits, err := parseLimits(args[1])
		if err != nil {
			return err
		}
		return planeDo(c, "quota/set", control.QuotaAsk{Account: args[0], Limits: limits},
			func(w io.Writer, q control.Quota) {
				writeQuotas(w, q)
			})
	}
	return cli.Group(&cobra.Command{Use: "quota", Short: "how many tasks and keys a user or a peer may have"}, get, set,
		list)
}

var completeAccount = planeNames("quota/list", func(d control.Quotas) (names []string) {
	for _, q := range d.Quotas {
		names = append(names, q.Account)
	}
	return names
})

// parseLimits reads limits such as tasks=100/1h,keys=none.
func parseLimits(text string) (map[string]*control.QuotaLimit, error) {
	limits := map[string]*control.QuotaLimit{}
	for _, part := range strings.Split(text, ",") {
		of, value, _ := strings.Cut(part, "=")
		if value == "none" {
			limits[of] = nil
			continue
		}
		l := &control.QuotaLimit{}
		number, within, timed := strings.Cut(value, "/")
		n, err := cli.ParseSize(number)
		if err == nil && timed {
			l.Within, err = cli.ParseDuration(within)
		}
		if err != nil || timed != (of == plane.OfTasks) {
			return nil, fault.New("quota", fault.Invalid, "%q: write tasks=100/1h, keys=1000, bytes=4M, or =none", part)
		}
		l.Most = uint64(n)
		limits[of] = l
	}
	return limits, nil
}

func writeQuotas(w io.Writer, qs ...control.Quota) {
	fmt.Fprintln(w, "ACCOUNT\tTASKS\tKEYS\tBYTES")
	for _, q := range qs {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", cli.Printable(q.Account), ofLimit(q, plane.OfTasks, q.Tasks),
			ofLimit(q, plane.OfKeys, q.Keys), ofLimit(q, plane.OfBytes, q.Bytes))
	}
}

// ofLimit returns the usage and the limit of an account.
func ofLimit(q control.Quota, of string, has uint64) string {
	l, limited := q.Limits[of]
	switch {
	case !limited && of == plane.OfTasks:
		return "-" // usage is not counted without a limit
	case !limited:
		return strconv.FormatUint(has, 10)
	case l.Within > 0:
		return fmt.Sprintf("%d of %d within %v", has, l.Most, l.Within)
	}
	return fmt.Sprintf("%d of %d", has, l.Most)
}
