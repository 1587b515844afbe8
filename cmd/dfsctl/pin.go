package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/admin"
	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) pinCmd() *cobra.Command {
	group := &cobra.Command{Use: "pin", Short: "cache files for offline reading"}
	return cli.Group(group, x.pinAddCmd(), x.pinListCmd(), x.pinRemoveCmd())
}

func (x *app) pinAddCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add PATH",
		Short: "keep a directory or a file in this machine's cache",
		Long: `Fetch everything at or below PATH that you may read into this machine's cache, and keep it up to
date. Enable the cache with "dfsd config set cache SIZE".

The command shows the progress until everything is cached, and fetching continues after Ctrl-C. To read the files
offline, run "dfsd config set when-cut-off read". Cached data never counts as a replica.`,
		Example: "  dfsctl pin add ~/dfs/thesis",
		Args:    cobra.ExactArgs(1),
	}

	noWait := c.Flags().Bool("no-wait", false, "return at once")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: forever)")
	c.RunE = func(c *cobra.Command, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, doc, err := x.sendPinRequest(c, admin.PinAdd, locate.ResolveSymlinks(args[0], true))
		if err == nil && !*noWait && len(doc.Pins) > 0 {
			return x.awaitPins(c, client, doc.Pins[0].Path, doc, waitLimit)
		}
		return x.showPins(c, doc, err)
	}
	return c
}

func (x *app) pinListCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [PATH]",
		Short: "list your pins, and how much of each is cached",
		Long: `List your pins, or the pin of PATH. Root and the peer's owner see all users' pins.

  complete                      all files can be read offline
  partial                       all files that the pin's user may read can be read offline
  scanning, fetching, checking  the peer is working on the pin
  incomplete                    some files cannot be fetched; the peer keeps trying
  missing                       the path leads to nothing that the user may read`,
		Args: cobra.MaximumNArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "wait until the pins are complete, and fail if one cannot complete")
	check := c.Flags().Bool("check", false, "read all pinned data to find damage, and wait")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: forever)")

	c.RunE = func(c *cobra.Command, args []string) error {
		waitLimit, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}

		req := admin.PinAsk{Do: admin.PinList}
		if *check {
			req.Do = admin.PinCheck
		}

		var client *admin.Client
		var doc admin.Pins
		if len(args) == 1 {
			if client, doc, err = x.sendToExistingPin(c, req.Do, args[0]); err == nil {
				req.Path = doc.Pins[0].Path
			}
		} else if client, err = x.Client(c); err == nil {
			doc, err = client.Pin(c.Context(), req)
			err = locate.HintIfNotRunning(client, err)
		}

		if err == nil && (*wait || *check) {
			return x.awaitPins(c, client, req.Path, doc, waitLimit)
		}
		return x.showPins(c, doc, err)
	}
	return c
}

func (x *app) pinRemoveCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "remove PATH",
		Short: "remove a pin",
		Long:  `Remove a pin, without changing the drive. The files stay cached until their space is needed.`,
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			_, doc, err := x.sendToExistingPin(c, admin.PinRemove, args[0])
			if err != nil {
				return err
			}
			return x.printResult(c, doc, func(w io.Writer) {
				fmt.Fprintln(w, cli.Printable(args[0]), "is not pinned any more")
			})
		},
	}
}

// sendPinRequest sends a request about the path in an argument.
func (x *app) sendPinRequest(c *cobra.Command, action, arg string) (*admin.Client, admin.Pins, error) {
	client, path, err := x.ResolvePath(c, arg)
	if err != nil {
		return nil, admin.Pins{}, err
	}
	doc, err := client.Pin(c.Context(), admin.PinAsk{Do: action, Path: admin.Path(path)})
	if err == nil && len(doc.Pins) == 0 && action != admin.PinRemove {
		err = cli.Hint(fault.New("pin", fault.NotExist, "you have no pin of %s", cli.Printable(arg)),
			"dfsctl pin list without a path")
	}
	if err != nil {
		err = x.AddPathHint(c, client, arg, err)
	}
	return client, doc, err
}

// sendToExistingPin is sendPinRequest for an existing pin. The argument may also be a link that leads to the pinned
// path.
func (x *app) sendToExistingPin(c *cobra.Command, action, arg string) (*admin.Client, admin.Pins, error) {
	client, doc, err := x.sendPinRequest(c, action, arg)
	if !errors.Is(err, fault.NotExist) {
		return client, doc, err
	}
	if real := locate.ResolveSymlinks(arg, true); real != arg {
		return x.sendPinRequest(c, action, real)
	}
	return client, doc, err
}

const (
	pinPollMin    = 20 * time.Millisecond
	pinPollMax    = time.Second
	pinStuckAfter = 30 * time.Second // a command gives up on a pin that stays incomplete for this time
)

// awaitPins shows the progress until the pins of a path, or all, are complete. Then it prints them.
func (x *app) awaitPins(
	c *cobra.Command, client *admin.Client, path admin.Path, doc admin.Pins, timeout time.Duration,
) error {
	ctx, cancel := withOptionalTimeout(c.Context(), timeout)
	defer cancel()

	line := newProgressLine(c.ErrOrStderr())
	began := time.Now()
	lastProgress := time.Now()
	initialTotals := sumOfPins(doc)
	for pause := pinPollMin; ; pause = min(2*pause, pinPollMax) {
		if slices.ContainsFunc(doc.Pins, isPinBusy) {
			lastProgress = time.Now()
		}
		if over, err := pinWaitResult(ctx, doc, time.Since(lastProgress) >= pinStuckAfter); over {
			line.clear()
			return cmp.Or(x.showPins(c, doc, nil), err)
		}

		// Progress appears only once the polls have slowed down, so a short wait prints none.
		if pause == pinPollMax {
			line.show(formatPinProgress(initialTotals, sumOfPins(doc), time.Since(began)))
		}

		clock.Sleep(ctx, pause)
		next, err := client.Pin(ctx, admin.PinAsk{Do: admin.PinList, Path: path})
		if err == nil && len(next.Pins) == 0 && path != "" {
			err = fault.New("pin", fault.NotExist, "the pin was removed meanwhile")
		}
		if err == nil {
			if sumOfPins(next).BytesHere > sumOfPins(doc).BytesHere {
				lastProgress = time.Now()
			}
			doc = next
		} else if ctx.Err() == nil {
			line.clear()
			return locate.HintIfNotRunning(client, err)
		}
	}
}

func isPinComplete(p admin.Pin) bool {
	return p.State == admin.PinComplete || p.State == admin.PinPartial
}

func isPinBusy(p admin.Pin) bool {
	return !isPinComplete(p) && p.State != admin.PinIncomplete && p.State != admin.PinMissing
}

// pinWaitResult reports whether the wait for pins is over, and its result.
func pinWaitResult(ctx context.Context, doc admin.Pins, stuck bool) (done bool, err error) {
	incomplete := slices.DeleteFunc(slices.Clone(doc.Pins), isPinComplete)
	mayHeal := func(p admin.Pin) bool { return isPinBusy(p) || (p.State == admin.PinIncomplete && !p.NoRoom && !stuck) }
	switch {
	case len(incomplete) == 0:
		return true, nil
	case ctx.Err() != nil:
		return true,
			cli.Hint(fault.New("pin", fault.KindOfContext(ctx), "%s is not complete yet", pinPath(incomplete[0])),
				"dfsctl pin list; the fetching goes on")
	case slices.ContainsFunc(incomplete, mayHeal):
		return false, nil
	}
	err = fmt.Errorf("%s is not complete: %s", pinPath(incomplete[0]), admin.Printable(incomplete[0].Problem))
	if incomplete[0].Next != "" {
		err = cli.Hint(err, "%s", incomplete[0].Next)
	}
	return true, err
}

func pinPath(p admin.Pin) string { return cli.Printable(string(p.Path)) }

// sumOfPins adds the figures up. The state and the problem are those of the first pin that is not whole.
func sumOfPins(doc admin.Pins) (sum admin.Pin) {
	for _, p := range doc.Pins {
		sum.Files += p.Files
		sum.FilesHere += p.FilesHere
		sum.Bytes += p.Bytes
		sum.BytesHere += p.BytesHere
		if sum.State == "" && !isPinComplete(p) {
			sum.State = p.State
			sum.Problem = p.Problem
		}
	}
	return sum
}

// formatPinProgress describes the progress from initial to current.
func formatPinProgress(initial, current admin.Pin, elapsed time.Duration) string {
	p := admin.BackupProgress{
		Files:     current.Files,
		FilesDone: current.FilesHere,
		Bytes:     current.Bytes,
		BytesDone: current.BytesHere,
	}
	if done := current.BytesHere - initial.BytesHere; done > 0 && current.State != admin.PinScanning &&
		current.Problem == "" {
		p.SecondsLeft = int64(elapsed.Seconds() * float64(current.Bytes-current.BytesHere) / float64(done))
	}
	text := current.State + ": " + formatBackupProgress(p)
	if current.Problem != "" {
		text += "; " + admin.Printable(current.Problem)
	}
	return text
}

func (x *app) showPins(c *cobra.Command, doc admin.Pins, err error) error {
	if err != nil {
		return err
	}
	return x.printResult(c, doc, func(w io.Writer) { printPins(w, doc) })
}

func printPins(w io.Writer, doc admin.Pins) {
	if len(doc.Pins) == 0 {
		fmt.Fprintln(w, "no pins")
	} else {
		fmt.Fprintln(w, "PATH\tSTATE\tFILES\tBYTES\tUSER")
	}
	for _, p := range doc.Pins {
		files := fmt.Sprint(p.Files)
		bytes := cluster.FormatBytes(p.Bytes)
		if p.FilesHere < p.Files {
			files = fmt.Sprintf("%d of %s", p.FilesHere, files)
			bytes = cluster.FormatBytes(p.BytesHere) + " of " + bytes
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\n", pinPath(p), p.State, files, bytes, p.UID)
	}

	if u := doc.Cache; u.SizeBytes == 0 {
		fmt.Fprintln(w, "this peer has no cache (dfsd config set cache SIZE)")
	} else {
		fmt.Fprintf(w, "cache: %s used, %s for pins\n", human.FormatUsedOf(u.UsedBytes, u.SizeBytes),
			cluster.FormatBytes(u.PinnedBytes))
	}

	for _, p := range doc.Pins {
		switch {
		case p.Next != "":
			fmt.Fprintf(w, "note: %s: %s (%s)\n", pinPath(p), admin.Printable(p.Problem), p.Next)
		case p.Problem != "":
			fmt.Fprintf(w, "note: %s: %s\n", pinPath(p), admin.Printable(p.Problem))
		}
		if p.Unreadable > 0 {
			fmt.Fprintf(w, "note: %s: left out, because the user may not read them: %d files or directories\n",
				pinPath(p), p.Unreadable)
		}
	}

	if doc.Note != "" {
		fmt.Fprintln(w, "note:", doc.Note)
	}
	if len(doc.Pins) > 0 && doc.WhenCutOff != "read" {
		fmt.Fprintln(w, "note: to read pinned files without a network: dfsd config set when-cut-off read")
	}
}
