package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsctl/planecmd"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/control"
)

func (x *app) quotaCmd() *cobra.Command {
	get := &cobra.Command{
		Use:               "get PATH|ACCOUNT",
		Short:             "show the quotas and usage of a path or account",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeQuota,
	}
	get.RunE = accountOrPath(planecmd.GetQuota, x.WithPath(x.getQuota))

	set := &cobra.Command{
		Use:   "set DIR|ACCOUNT LIMITS",
		Short: "change the limits of a directory or an account",
		Long: `Change the given limits of a directory or account, and keep the others. The value "none" removes a
limit.

For a directory, the command returns once its files are counted. Programs that exceed a limit get EDQUOT.
  bytes=SIZE  files=N   total data, and number of files and directories, below DIR

An ACCOUNT is user:NAME or peer:NAME; user:* and peer:* cover all accounts without such a limit of their own. Account
limits apply to the control plane, not to files:
  tasks=N/TIME         tasks submitted within TIME
  keys=N  bytes=SIZE   keys in "dfsctl kv" and their size, charged to the account that last set them

Users also have limits on running tasks:
  cpus=N  gpus=N       CPUs and GPUs in use at once; further tasks wait
  time=TIME            longest run of a task, and the limit of a task without --timeout
  default-memory=SIZE  memory limit of a task without --memory, instead of 512 MiB`,
		Example: `  dfsctl quota set ./photos bytes=100G,files=50000
  dfsctl quota set user:ann tasks=100/1h,keys=1000,bytes=4M
  dfsctl quota set 'user:*' cpus=16,gpus=1,time=2d`,
		Args:              cobra.MinimumNArgs(2),
		ValidArgsFunction: completeQuota,
	}
	set.RunE = accountOrPath(planecmd.SetQuota,
		x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
			return x.setQuota(c, client, path, args[0], human.JoinSettings(args[1:]))
		}))

	remove := &cobra.Command{
		Use:               "remove DIR|ACCOUNT",
		Short:             "remove all limits of a directory or an account",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeQuota,
	}
	remove.RunE = accountOrPath(planecmd.RemoveQuota,
		x.WithPath(func(c *cobra.Command, client *admin.Client, path string, args []string) error {
			return x.setQuota(c, client, path, args[0], "bytes=none,files=none")
		}))

	list := &cobra.Command{
		Use:   "list",
		Short: "list all quotas and their usage",
		Long: `List the quotas of all directories and accounts, with their usage. Events and metrics name a directory
only by the number in the column INODE.`,
		Args: cobra.NoArgs,
	}
	history := list.Flags().Bool("history", false,
		"also count data held only by snapshots, the trash and the desktop's trash; may take minutes")
	list.RunE = x.WithPeer(func(c *cobra.Command, client *admin.Client, _ []string) error {
		return x.listQuotas(c, client, *history)
	})

	group := &cobra.Command{Use: "quota", Short: "limit directories, tasks and keys"}
	return cli.Group(group, get, set, remove, list)
}

// accountOrPath returns the body of a command whose first argument is an account or a path. A word without a slash is a
// path only if it exists.
func accountOrPath(runForAccount, runForPath locate.CommandBody) locate.CommandBody {
	return func(c *cobra.Command, args []string) error {
		if strings.HasPrefix(args[0], "user:") || strings.HasPrefix(args[0], "peer:") {
			return runForAccount(c, args)
		}
		if !strings.ContainsAny(args[0], `/\`) {
			if _, err := os.Lstat(args[0]); err != nil {
				return cli.Hint(fault.New("quota", fault.Invalid, "%q is neither a directory nor an account", args[0]),
					"name a directory, or user:NAME, or peer:NAME")
			}
		}
		return runForPath(c, args)
	}
}

func completeQuota(c *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 && strings.ContainsAny(word, `./\~`) {
		return nil, cobra.ShellCompDirectiveFilterDirs
	}
	return planecmd.CompleteAccount(c, args, word)
}

// parseDirLimits reads limits such as bytes=100G,files=none.
func parseDirLimits(text string) (limits admin.QuotaLimits, err error) {
	for _, part := range human.SplitSettings(text) {
		name, value, _ := strings.Cut(strings.ToLower(part), "=")
		limit := &limits.Bytes
		parse := human.ParseSize
		switch strings.TrimSpace(name) {
		case "bytes":
		case "files":
			limit = &limits.Files
			parse = parseCount
		default:
			limit = nil
		}

		n := int64(admin.NoLimit)
		if value = strings.TrimSpace(value); !human.IsNoLimit(value) {
			n, err = parse(value)
		}
		if errors.Is(err, human.ErrFraction) && limit != nil {
			return limits, human.FractionError("quota", part)
		}

		// The value is bad, the name is unknown, or the limit is named for the second time.
		if err != nil || limit == nil || *limit != nil {
			return limits, fault.New("quota", fault.Invalid,
				"%q: for a directory write bytes=100G,files=50000 or bytes=none; name each limit once", part)
		}
		*limit = &n
	}
	return limits, nil
}

// parseCount reads a number such as 50000, 50,000, 50k or 2m.
func parseCount(text string) (int64, error) {
	text = human.StripSeparators(text)
	unit := uint64(1)
	if number, ok := strings.CutSuffix(text, "k"); ok {
		text = number
		unit = 1e3
	} else if number, ok := strings.CutSuffix(text, "m"); ok {
		text = number
		unit = 1e6
	}
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 63)
	if err != nil || n > math.MaxInt64/unit {
		return 0, fault.Invalid
	}
	return int64(n * unit), nil
}

func (x *app) getQuota(c *cobra.Command, client *admin.Client, path string, args []string) error {
	doc, err := client.Quotas(c.Context(), cmp.Or(path, "/"))
	if err != nil {
		return x.AddPathHint(c, client, args[0], err)
	}
	return x.printResult(c, doc, func(w io.Writer) { printPathQuotas(w, args[0], doc, x.PathFormatter(client)) })
}

const (
	quotaPollInterval    = 100 * time.Millisecond
	quotaPollsBeforeNote = 20 // polls after which the user is told why the command waits
)

// setQuota changes limits, and waits until the usage is exact. arg is the path as the user has written it.
func (x *app) setQuota(c *cobra.Command, client *admin.Client, path, arg, limits string) error {
	l, err := parseDirLimits(limits)
	if err != nil {
		return err
	}

	doc, err := client.SetQuota(c.Context(), path, l)
	for polls := 1; err == nil && doc.Counting && clock.Sleep(c.Context(), quotaPollInterval); polls++ {
		if polls == quotaPollsBeforeNote {
			fmt.Fprintln(c.ErrOrStderr(), "the limits are changed; counting the files, which goes on after Ctrl-C")
		}
		doc, err = client.Quotas(c.Context(), cmp.Or(path, "/"))
	}
	if err != nil {
		return x.AddPathHint(c, client, arg, err)
	}

	return x.printResult(c, doc, func(w io.Writer) {
		if words := limitsInWords(limits); words != "" {
			fmt.Fprintf(w, "%s may hold %s\n", cli.Printable(arg), words)
		}
		printPathQuotas(w, arg, doc, x.PathFormatter(client))
		if limitsInWords(limits) != "" {
			fmt.Fprintln(w, "note: through Samba, move a folder in or out by copying it and then deleting it")
		}
	})
}

// limitsInWords says how parseDirLimits understands a valid text. It leaves out the limits that are removed.
func limitsInWords(text string) string {
	var words []string
	for _, part := range human.SplitSettings(text) {
		_, value, _ := strings.Cut(part, "=")
		switch l, _ := parseDirLimits(part); {
		case l.Bytes != nil && *l.Bytes != admin.NoLimit:
			words = append(words, human.SizeInWords(value))
		case l.Files != nil && *l.Files != admin.NoLimit:
			words = append(words, human.LargeCount(*l.Files, "file"))
		}
	}
	return strings.Join(words, " and ")
}

// quotaListing is the answer of quota list. A list is null if it is not known.
type quotaListing struct {
	admin.DirQuotas
	Accounts []control.Quota       `json:"quotas"`
	History  *admin.HistorySummary `json:"history,omitempty"` // only with --history
}

// listQuotas asks the daemon and the control plane. One of them may be off.
func (x *app) listQuotas(c *cobra.Command, client *admin.Client, withHistory bool) error {
	var dirs admin.DirQuotas
	var dirsErr error
	var history *admin.HistorySummary
	if withHistory {
		doc, err := countHistory(c, client)
		if err != nil {
			return err
		}
		dirs = doc.DirQuotas
		history = &doc.History
	} else {
		dirs, dirsErr = client.Quotas(c.Context(), "")
	}

	accounts, accountsErr := planecmd.ListQuotas(c)
	unavailableKinds := []fault.Kind{fault.Unreachable, fault.NotExist}
	switch {
	case accountsErr != nil && (dirsErr != nil || fault.KindOf(accountsErr) != fault.Unreachable):
		return accountsErr
	case dirsErr != nil && !slices.Contains(unavailableKinds, fault.KindOf(dirsErr)):
		return dirsErr
	}

	dirs.Schema = admin.Schema
	return x.printResult(c, quotaListing{dirs, accounts, history}, func(w io.Writer) {
		if withHistory {
			printQuotaHistory(w, dirs, *history, x.PathFormatter(client))
		} else if len(dirs.Directories) > 0 || accountsErr != nil {
			printDirQuotas(w, dirs, x.PathFormatter(client))
		}
		switch {
		case accountsErr != nil:
			fmt.Fprintln(w, "accounts are not listed, because no control plane runs here")
		case len(dirs.Directories) == 0 && !withHistory:
			planecmd.WriteQuotas(w, accounts...)
		case len(accounts) > 0:
			fmt.Fprintln(w)
			planecmd.WriteQuotas(w, accounts...)
		}
	})
}

func printPathQuotas(w io.Writer, path string, doc admin.DirQuotas, format locate.PathFormat) {
	if len(doc.Directories) == 0 {
		fmt.Fprintf(w, "no quota limits %s\n", cli.Printable(path))
		return
	}
	printDirQuotas(w, doc, format)
}

func printDirQuotas(w io.Writer, doc admin.DirQuotas, format locate.PathFormat) {
	fmt.Fprintln(w, "DIRECTORY\tBYTES\tFILES\tINODE")
	for _, q := range doc.Directories {
		dir, bytes, files := formatDirQuota(q, format)
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\n", dir, bytes, files, q.Ino)
	}
	printCountingNote(w, doc)
}

// formatDirQuota returns the cells of a quota's row.
func formatDirQuota(q admin.DirQuota, format locate.PathFormat) (dir, bytes, files string) {
	bytes = cluster.FormatBytes(q.Bytes)
	files = fmt.Sprint(q.Files)
	if q.MaxBytes != nil {
		bytes = human.FormatUsedOf(q.Bytes, *q.MaxBytes)
	}
	if q.MaxFiles != nil {
		files += fmt.Sprint(" of ", *q.MaxFiles)
	}
	if q.Full {
		files += " (full)"
	}

	if q.Path == "" {
		return fmt.Sprint("inode ", q.Ino), bytes, files
	}
	return format(string(q.Path), nil), bytes, files
}

func printCountingNote(w io.Writer, doc admin.DirQuotas) {
	if doc.Counting {
		fmt.Fprintln(w, "note: files are still being counted")
	}
}
