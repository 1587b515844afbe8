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
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/human"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func (x *app) pin() *cobra.Command {
	group := &cobra.Command{Use: "pin", Short: "keep files on this machine, to read them without a network"}
	return cli.Group(group, x.pinAdd(), x.pinList(), x.pinRemove())
}

func (x *app) pinAdd() *cobra.Command {
	c := &cobra.Command{
		Use:   "add PATH",
		Short: "keep a directory or a file in this machine's cache",
		Long: `add fetches everything at or below PATH that you may read into the cache (dfsd config set cache SIZE),
and keeps it current. It shows the progress, and returns when all is there. The fetching goes on after Ctrl-C.

To read the files without a network, run "dfsd config set when-cut-off read". Cached data never
counts as a copy.`,
		Example: "  dfsctl pin add ~/dfs/thesis",
		Args:    cobra.ExactArgs(1),
	}

	noWait := c.Flags().Bool("no-wait", false, "return at once")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: for ever)")
	c.RunE = func(c *cobra.Command, args []string) error {
		patience, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}
		client, doc, err := x.askPin(c, admin.PinAdd, withoutLinks(args[0], true))
		if err == nil && !*noWait && len(doc.Pins) > 0 {
			return x.awaitPins(c, client, doc.Pins[0].Path, doc, patience)
		}
		return x.showPins(c, doc, err)
	}
	return c
}

func (x *app) pinList() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [PATH]",
		Short: "your pins, and how much of each is on this machine",
		Long: `list shows your pins, or that of PATH. Root and the user who runs the peer see those of all users.

  complete                      all files can be read without a network
  partial                       likewise, except for those that the pin's user may not read
  scanning, fetching, checking  the peer is working on it
  incomplete                    some files cannot be fetched; the peer keeps trying
  missing                       the path leads to nothing that the user may read`,
		Args: cobra.MaximumNArgs(1),
	}

	wait := c.Flags().Bool("wait", false, "return when the pins are complete, and fail if one cannot become so")
	check := c.Flags().Bool("check", false, "read all pinned data to find damage, and wait")
	timeout := human.Timeout.Flag(c.Flags(), "timeout", "0", "how long to wait (default, or 0: for ever)")

	c.RunE = func(c *cobra.Command, args []string) error {
		patience, err := human.ParseDuration(*timeout)
		if err != nil {
			return err
		}

		ask := admin.PinAsk{Do: admin.PinList}
		if *check {
			ask.Do = admin.PinCheck
		}

		var client *admin.Client
		var doc admin.Pins
		if len(args) == 1 {
			if client, doc, err = x.askPinned(c, ask.Do, args[0]); err == nil {
				ask.Path = doc.Pins[0].Path
			}
		} else if client, err = x.client(c); err == nil {
			doc, err = client.Pin(c.Context(), ask)
			err = notRunning(client, err)
		}

		if err == nil && (*wait || *check) {
			return x.awaitPins(c, client, ask.Path, doc, patience)
		}
		return x.showPins(c, doc, err)
	}
	return c
}

func (x *app) pinRemove() *cobra.Command {
	return &cobra.Command{
		Use:   "remove PATH",
		Short: "remove a pin",
		Long:  `remove changes nothing on the drive. The files stay in the cache until it needs their room.`,
		Args:  cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			_, doc, err := x.askPinned(c, admin.PinRemove, args[0])
			if err != nil {
				return err
			}
			return x.answer(c, doc, func(w io.Writer) {
				fmt.Fprintln(w, cli.Printable(args[0]), "is not pinned any more")
			})
		},
	}
}

// askPin sends a request about the path in an argument.
func (x *app) askPin(c *cobra.Command, do, arg string) (*admin.Client, admin.Pins, error) {
	client, path, err := x.forPath(c, arg)
	if err != nil {
		return nil, admin.Pins{}, err
	}
	doc, err := client.Pin(c.Context(), admin.PinAsk{Do: do, Path: admin.Path(path)})
	if err == nil && len(doc.Pins) == 0 && do != admin.PinRemove {
		err = cli.Hint(fault.New("pin", fault.NotExist, "you have no pin of %s", cli.Printable(arg)),
			"dfsctl pin list without a path")
	}
	if err != nil {
		err = x.pathHint(c, client, arg, err)
	}
	return client, doc, err
}

// askPinned is askPin for an existing pin. The argument may also be a link that leads to the pinned path.
func (x *app) askPinned(c *cobra.Command, do, arg string) (*admin.Client, admin.Pins, error) {
	client, doc, err := x.askPin(c, do, arg)
	if !errors.Is(err, fault.NotExist) {
		return client, doc, err
	}
	if real := withoutLinks(arg, true); real != arg {
		return x.askPin(c, do, real)
	}
	return client, doc, err
}

const (
	pinPollFirst = 20 * time.Millisecond
	pinPollMost  = time.Second
	pinStuck     = 30 * time.Second // a command gives up on a pin that stays incomplete for so long
)

// awaitPins shows the progress until the pins of a path, or all, are complete. Then it prints them.
func (x *app) awaitPins(
	c *cobra.Command, client *admin.Client, path admin.Path, doc admin.Pins, patience time.Duration,
) error {
	ctx, cancel := within(c.Context(), patience)
	defer cancel()

	line := newProgressLine(c.ErrOrStderr())
	began := time.Now()
	moved := time.Now()
	first := sumOfPins(doc)
	for pause := pinPollFirst; ; pause = min(2*pause, pinPollMost) {
		if slices.ContainsFunc(doc.Pins, pinBusy) {
			moved = time.Now()
		}
		if over, err := pinsEnd(ctx, doc, time.Since(moved) >= pinStuck); over {
			line.clear()
			return cmp.Or(x.showPins(c, doc, nil), err)
		}

		if pause == pinPollMost {
			line.show(pinProgressText(first, sumOfPins(doc), time.Since(began)))
		}

		clock.Sleep(ctx, pause)
		next, err := client.Pin(ctx, admin.PinAsk{Do: admin.PinList, Path: path})
		if err == nil && len(next.Pins) == 0 && path != "" {
			err = fault.New("pin", fault.NotExist, "the pin was removed meanwhile")
		}
		if err == nil {
			if sumOfPins(next).BytesHere > sumOfPins(doc).BytesHere {
				moved = time.Now()
			}
			doc = next
		} else if ctx.Err() == nil {
			line.clear()
			return notRunning(client, err)
		}
	}
}

func pinWhole(p admin.Pin) bool { return p.State == admin.PinComplete || p.State == admin.PinPartial }

func pinBusy(p admin.Pin) bool {
	return !pinWhole(p) && p.State != admin.PinIncomplete && p.State != admin.PinMissing
}

// pinsEnd reports whether the wait for pins is over, and its result.
func pinsEnd(ctx context.Context, doc admin.Pins, stuck bool) (over bool, err error) {
	open := slices.DeleteFunc(slices.Clone(doc.Pins), pinWhole)
	mayHeal := func(p admin.Pin) bool { return pinBusy(p) || (p.State == admin.PinIncomplete && !p.NoRoom && !stuck) }
	switch {
	case len(open) == 0:
		return true, nil
	case ctx.Err() != nil:
		return true, cli.Hint(fault.New("pin", fault.KindOfContext(ctx), "%s is not complete yet", pinPath(open[0])),
			"dfsctl pin list; the fetching goes on")
	case slices.ContainsFunc(open, mayHeal):
		return false, nil
	}
	err = fmt.Errorf("%s is not complete: %s", pinPath(open[0]), admin.Printable(open[0].Problem))
	if open[0].Next != "" {
		err = cli.Hint(err, "%s", open[0].Next)
	}
	return true, err
}

func pinPath(p admin.Pin) string { return cli.Printable(string(p.Path)) }

// sumOfPins adds the figures up. The state and the problem are those of the first pin that is not whole.
func sumOfPins(doc admin.Pins) (sum admin.Pin) {
	for _, p := range doc.Pins {
		sum.Files = sum.Files + p.Files
		sum.FilesHere = sum.FilesHere + p.FilesHere
		sum.Bytes = sum.Bytes + p.Bytes
		sum.BytesHere = sum.BytesHere + p.BytesHere
		if sum.State == "" && !pinWhole(p) {
			sum.State = p.State
			sum.Problem = p.Problem
		}
	}
	return sum
}

// pinProgressText describes the way from first to now.
func pinProgressText(first, now admin.Pin, took time.Duration) string {
	p := admin.BackupProgress{Files: now.Files, FilesDone: now.FilesHere, Bytes: now.Bytes, BytesDone: now.BytesHere}
	if done := now.BytesHere - first.BytesHere; done > 0 && now.State != admin.PinScanning && now.Problem == "" {
		p.SecondsLeft = int64(took.Seconds() * float64(now.Bytes-now.BytesHere) / float64(done))
	}
	text := now.State + ": " + backupProgressText(p)
	if now.Problem != "" {
		text += "; " + admin.Printable(now.Problem)
	}
	return text
}

func (x *app) showPins(c *cobra.Command, doc admin.Pins, err error) error {
	if err != nil {
		return err
	}
	return x.answer(c, doc, func(w io.Writer) { pinsText(w, doc) })
}

func pinsText(w io.Writer, doc admin.Pins) {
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
		fmt.Fprintf(w, "cache: %s used, %s for pins\n", human.UsedOf(u.UsedBytes, u.SizeBytes),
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
