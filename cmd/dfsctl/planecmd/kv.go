package planecmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
	"dfs/sched/plane"
)

const watchRequestWait = 30 * time.Second // for a single request of a watch

func (x *SubcommandFactory) kvCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "kv",
		Short: "use the cluster's key-value store",
		Long: `Use the key-value store that all peers share. It is linearizable: once a command has returned, every
later command on any peer sees its change.

Values survive the loss of a peer. Keys are limited to 512 bytes and values to 32 KiB, so put larger data in files.

JSON protocol clients read a value as JSON if it is valid JSON, and otherwise as a string: set 5 for a number, and
'"5"' for a string. kv get prints their strings as plain text.

--peer NAME selects that peer's local store instead, which is not replicated and is lost when its daemon exits.`,
	}, x.kvGetCmd(), x.kvSetCmd(), x.kvCasCmd(), x.kvDeleteCmd(), x.kvListCmd(), kvWatchCmd(), x.kvTxnCmd())
}

// addPeerFlag adds --peer.
func (x *SubcommandFactory) addPeerFlag(c *cobra.Command) func() *string {
	peer := c.Flags().String("peer", "", "use this peer's local store instead of the cluster's")
	c.RegisterFlagCompletionFunc("peer", func(c *cobra.Command, _ []string, prefix string) ([]string,
		cobra.ShellCompDirective) {
		return x.PeerNames(c, nil, prefix)
	})
	return func() *string {
		if c.Flags().Changed("peer") {
			return peer
		}
		return nil
	}
}

func (x *SubcommandFactory) kvGetCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "get KEY",
		Short:             "print a value; exit code 3 if the key does not exist",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeKeys,
	}
	stale := c.Flags().Bool("stale", false,
		"read locally without asking other peers, and report the maximum staleness")
	peer := x.addPeerFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.Entries](c, "kv/get", control.KVAsk{Key: args[0], Stale: *stale, Peer: peer()})
		if err != nil {
			return err
		}
		return printWithAge(c, doc, *stale, func(w io.Writer) { printRaw(w, doc.Entries[0].Raw()) })
	}
	return c
}

// printWithAge prints doc. If the answer may be old, its age goes to standard error.
func printWithAge(c *cobra.Command, doc control.Entries, stale bool, text func(io.Writer)) error {
	if stale && !cli.WantsJSON(c) {
		fmt.Fprintf(c.ErrOrStderr(), "as of %s ago at most\n", time.Duration(doc.AgeNS).Round(time.Millisecond))
	}
	if cli.WantsJSON(c) {
		return cli.PrintResult(c, doc, nil)
	}
	text(c.OutOrStdout()) // without a table writer, which would change the tabs of values
	return nil
}

func completeKeys(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	doc, err := callPlane[control.Entries](c, "kv/list", control.KVAsk{Prefix: prefix, Stale: true, Limit: 100})
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	var keys []string
	for _, e := range doc.Entries {
		keys = append(keys, e.Key)
	}
	return keys, cobra.ShellCompDirectiveNoFileComp
}

// kvExpiryFlags are the flags of commands that set a key.
type kvExpiryFlags struct {
	ttl   *string
	lease *uint64
	fence *string
}

func addKVExpiryFlags(c *cobra.Command) kvExpiryFlags {
	return kvExpiryFlags{
		human.Timeout.Flag(c.Flags(), "ttl", "", "delete the key after this time, such as 30s"),
		c.Flags().Uint64("lease", 0, "delete the key when this lease ends, such as that of a semaphore's grant"),
		c.Flags().String("fence", "", "SEMAPHORE:TOKEN: change the key only while that grant is valid"),
	}
}

// newTxn starts a transaction with these flags.
func (k kvExpiryFlags) newTxn(peer *string) (t control.KVTxn, err error) {
	t.Owner = currentUserName()
	t.Peer = peer
	t.Lease = *k.lease
	t.TTL, err = parseOptionalDuration(*k.ttl)
	if err != nil {
		return t, err
	}

	if *k.fence != "" {
		i := strings.LastIndexByte(*k.fence, ':')
		f := control.KVFence{}
		if i > 0 {
			f.Semaphore = (*k.fence)[:i]
			_, err = fmt.Sscan((*k.fence)[i+1:], &f.Token)
		}
		if i <= 0 || err != nil {
			return t, fault.New("kv", fault.Invalid, "--fence %q: write SEMAPHORE:TOKEN", *k.fence)
		}
		t.Fences = []control.KVFence{f}
	}
	return t, nil
}

func (x *SubcommandFactory) kvSetCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "set KEY VALUE|-",
		Short:             "set a value; - reads it from standard input",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeKeys,
	}
	expiry := addKVExpiryFlags(c)
	peer := x.addPeerFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		v, err := readArgOrStdin(c, args[1], plane.ValueMax)
		if err != nil {
			return err
		}
		t, err := expiry.newTxn(peer())
		if err != nil {
			return err
		}
		t.Then = []control.KVStep{{Do: "set", Key: args[0], Value: v}}
		return commitTxn(c, t, func(w io.Writer, d control.Committed) {
			fmt.Fprintf(w, "set at revision %d%s\n", d.Revision, formatLease(d))
		})
	}
	return c
}

func formatLease(d control.Committed) string {
	if d.Lease == 0 {
		return ""
	}
	return fmt.Sprintf(", lease %d", d.Lease)
}

// commitTxn carries out a transaction. If its conditions do not hold, it returns an error.
func commitTxn(c *cobra.Command, t control.KVTxn, text func(io.Writer, control.Committed)) error {
	doc, err := callPlane[control.Committed](c, "kv/txn", t)
	if err != nil {
		return err
	}

	if !doc.Succeeded {
		if cli.WantsJSON(c) {
			if err := cli.PrintResult(c, doc, nil); err != nil {
				return err
			}
		}
		if len(t.Fences) > 0 && len(t.If) == 0 {
			return cli.Hint(fault.New("kv", fault.Conflict, "grant %d of %s is over, and nothing was changed",
				t.Fences[0].Token, t.Fences[0].Semaphore),
				"dfsctl sem wait %s", t.Fences[0].Semaphore)
		}
		return cli.Hint(fault.New("kv", fault.Conflict,
			"the value is not the expected one, and nothing was changed"),
			"dfsctl kv get %s", t.Then[0].Key)
	}
	return cli.PrintResult(c, doc, func(w io.Writer) { text(w, doc) })
}

func (x *SubcommandFactory) kvCasCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "cas KEY OLD NEW | KEY NEW --absent | KEY NEW --revision N",
		Short:             "compare and set; exit code 7 if the value is not the expected one",
		Args:              cobra.RangeArgs(2, 3),
		ValidArgsFunction: completeKeys,
	}

	absent := c.Flags().Bool("absent", false, "only if the key does not exist")
	revision := c.Flags().Uint64("revision", 0, "only if it was last changed in this revision")
	expiry := addKVExpiryFlags(c)
	peer := x.addPeerFlag(c)

	c.RunE = func(c *cobra.Command, args []string) error {
		byRevision := c.Flags().Changed("revision")
		if (len(args) == 2) != (*absent || byRevision) || (*absent && byRevision) {
			return fault.New("kv cas", fault.Invalid, "give the old value, or --absent, or --revision")
		}
		t, err := expiry.newTxn(peer())
		if err != nil {
			return err
		}

		cond := control.KVIf{Key: args[0], Field: "value", Absent: *absent}
		switch {
		case byRevision:
			cond = control.KVIf{Key: args[0], Field: "modified", Number: *revision}
		case !*absent:
			cond.Value = []byte(args[1])
		}
		t.If = []control.KVIf{cond}
		t.Then = []control.KVStep{{Do: "set", Key: args[0], Value: []byte(args[len(args)-1])}}
		return commitTxn(c, t, func(w io.Writer, d control.Committed) {
			fmt.Fprintf(w, "set at revision %d%s\n", d.Revision, formatLease(d))
		})
	}
	return c
}

func (x *SubcommandFactory) kvDeleteCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "remove KEY",
		Short:             "remove a key; exit code 3 if it does not exist",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeKeys,
	}
	peer := x.addPeerFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		t := control.KVTxn{Peer: peer(), Then: []control.KVStep{{Do: "delete", Key: args[0]}}}
		doc, err := callPlane[control.Committed](c, "kv/txn", t)
		if err != nil {
			return err
		}
		if doc.Found[0] == nil {
			return cli.Hint(fault.New("kv remove", fault.NotExist, "%s", args[0]), "dfsctl kv list")
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "deleted at revision %d\n", doc.Revision) })
	}
	return c
}

func (x *SubcommandFactory) kvListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list [PREFIX]", Short: "list keys and values in order", Args: cobra.MaximumNArgs(1)}
	after := c.Flags().String("after", "", "only keys after this one, for the next page")
	limit := c.Flags().Uint64("limit", 0, "maximum number of keys (default: all)")
	keysOnly := c.Flags().Bool("keys", false, "print only keys, one per line")
	stale := c.Flags().Bool("stale", false,
		"read locally without asking other peers, and report the maximum staleness")
	peer := x.addPeerFlag(c)

	c.RunE = func(c *cobra.Command, args []string) error {
		req := control.KVAsk{After: *after, Limit: *limit, Stale: *stale, Peer: peer()}
		if len(args) > 0 {
			req.Prefix = args[0]
		}
		doc, err := fetchAllKeys(c, req)
		if err != nil {
			return err
		}

		if *stale && !cli.WantsJSON(c) {
			fmt.Fprintf(c.ErrOrStderr(), "as of %s ago at most\n", time.Duration(doc.AgeNS).Round(time.Millisecond))
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			if !*keysOnly {
				fmt.Fprintln(w, "KEY\tVERSION\tREVISION\tLEASE\tVALUE")
			}
			for _, e := range doc.Entries {
				if *keysOnly {
					fmt.Fprintln(w, cli.Printable(e.Key))
					continue
				}
				lease := "-"
				if e.Lease != 0 {
					lease = fmt.Sprint(e.Lease)
				}
				fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\n", cli.Printable(e.Key), e.Version, e.Modified, lease,
					abbreviateValue(e.Raw()))
			}
			if doc.More {
				fmt.Fprintf(w, "more: --after %s\n", cli.Printable(doc.Entries[len(doc.Entries)-1].Key))
			}
		})
	}
	return c
}

// fetchAllKeys reads the keys page by page. Each page is a consistent snapshot, but keys may change between pages.
func fetchAllKeys(c *cobra.Command, req control.KVAsk) (control.Entries, error) {
	doc, err := callPlane[control.Entries](c, "kv/list", req)
	for err == nil && doc.More && (req.Limit == 0 || uint64(len(doc.Entries)) < req.Limit) {
		next := req
		next.After = doc.Entries[len(doc.Entries)-1].Key
		if req.Limit > 0 {
			next.Limit = req.Limit - uint64(len(doc.Entries))
		}
		var page control.Entries
		page, err = callPlane[control.Entries](c, "kv/list", next)
		page.Entries = append(doc.Entries, page.Entries...)
		page.AgeNS = max(page.AgeNS, doc.AgeNS)
		doc = page
	}
	return doc, err
}

// abbreviateValue returns a value for a table.
func abbreviateValue(v []byte) string {
	s := cli.Printable(string(v))
	if r := []rune(s); len(r) > 60 {
		return string(r[:57]) + "..."
	}
	return s
}
