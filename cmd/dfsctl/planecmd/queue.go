package planecmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/net/plural"
	"dfs/sched/control"
	"dfs/sched/plane"
)

func queueCmd() *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:   "queue",
		Short: "use durable message queues",
		Long: `Use durable message queues with at-least-once delivery.

A received message is hidden from other receivers for the visibility timeout (--visible). Acknowledge it with its
receipt within that time, or it is redelivered and the receipt expires. "queue receive NAME -- COMMAND" acknowledges
the message when COMMAND succeeds. Repeated sends with the same --key enqueue only one message.`,
	}, queueCreateCmd(), queueSendCmd(), queueBroadcastCmd(), queueReceiveCmd(),
		queueSettleCmd("ack", "acknowledge a message"),
		queueSettleCmd("back", "release a message for immediate redelivery"),
		queueSettleCmd("extend", "extend a message's visibility timeout"),
		queuePeekCmd(), queueListCmd(), queueDeleteCmd())
}

var completeQueue = newCompleter("queue/list", func(d control.Queues) (names []string) {
	for _, q := range d.Queues {
		names = append(names, q.Name)
	}
	return names
})

func addQueueHint(err error) error {
	if err == nil || fault.NextStep(err) != "" {
		return err
	}
	switch fault.KindOf(err) {
	case fault.NotExist:
		return cli.Hint(err, "dfsctl queue create NAME, or dfsctl queue list")
	case fault.Quota:
		return cli.Hint(err, "receive some first; dfsctl queue list")
	case fault.Stale, fault.Conflict:
		return cli.Hint(err, "dfsctl queue list")
	}
	return err
}

func queueCreateCmd() *cobra.Command {
	c := &cobra.Command{Use: "create NAME", Short: "create a queue, or change its settings", Args: cobra.ExactArgs(1)}
	var req control.QueueAsk
	c.Flags().Uint64Var(&req.Messages, "max", plane.MessagesDefault, "maximum number of messages")
	visible := human.Duration.Flag(c.Flags(), "visible", plane.VisibleDefault.String(),
		"time after which an unacknowledged message is redelivered")
	c.Flags().Uint64Var(&req.Tries, "tries", 0, "deliveries after which a message goes to --dead")
	c.Flags().StringVar(&req.Dead, "dead", "", "dead-letter queue")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		req.Name = args[0]
		req.Visible, err = parseOptionalDuration(*visible)
		if err != nil {
			return err
		}

		doc, err := callPlane[control.Done](c, "queue/create", req)
		if err != nil {
			return addQueueHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			if doc.Again {
				fmt.Fprintf(w, "%s was there; its settings are these now\n", args[0])
				return
			}
			fmt.Fprintf(w, "created %s\n", args[0])
		})
	}
	return c
}

func queueSendCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "send NAME MESSAGE|-",
		Short:             "send a message; - reads it from standard input",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeQueue,
	}
	key := c.Flags().String("key", "", "idempotency key: a message with the same key is sent only once")
	c.RunE = func(c *cobra.Command, args []string) error {
		body, err := readArgOrStdin(c, args[1], plane.MessageMax)
		if err != nil {
			return err
		}
		doc, err := callPlane[control.Sent](c, "queue/send", control.QueueAsk{Name: args[0], Body: body, Key: *key})
		if err != nil {
			return addQueueHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			if doc.Again {
				fmt.Fprintf(w, "was sent before, as message %d\n", doc.Number)
				return
			}
			fmt.Fprintf(w, "sent as message %d\n", doc.Number)
		})
	}
	return c
}

func queueBroadcastCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "broadcast NAME MESSAGE|-",
		Short:             "send a copy to each current subscriber (queue receive NAME --subscribe)",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeQueue,
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		body, err := readArgOrStdin(c, args[1], plane.MessageMax)
		if err != nil {
			return err
		}
		doc, err := callPlane[control.Sent](c, "queue/broadcast", control.QueueAsk{Name: args[0], Body: body})
		if err != nil {
			return addQueueHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintln(w, "sent", plural.Count(doc.Copies, "copy", "copies"))
		})
	}
	return c
}

func queueReceiveCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "receive NAME [-- COMMAND...]",
		Short: "receive a message; exit code 5 if none comes in time",
		Long: `Wait for a message and print it. The receipt for "queue ack NAME RECEIPT" goes to standard error, or
into the JSON output.

COMMAND gets the message on standard input and its number in DFS_MESSAGE. The message is acknowledged if COMMAND
succeeds, and returned to the queue if it fails or dfsctl is killed.

--subscribe receives all future broadcasts in turn, until Ctrl-C or --count.

"dfsctl deadlock check" assumes that any process may send the message, so a receiver is never deadlocked. To include
this receiver in the check, name the possible senders with --from, or pass --lent. The message then belongs to the
process, and returns to the queue when the process exits.`,
		Example:           "  dfsctl queue receive jobs -- ./handle-job.sh",
		Args:              argsThenCommand(1),
		ValidArgsFunction: completeQueue,
	}

	var senders []string
	timeout := human.Duration.OrNoLimit("").Flag(c.Flags(), "timeout", "",
		"how long to wait (default: forever; 0: not at all)")
	visible := human.Duration.Flag(c.Flags(), "visible", "",
		"time after which it is redelivered unless acknowledged (default: the queue's)")
	ack := c.Flags().Bool("ack", false, "acknowledge it at once")
	subscribe := c.Flags().Bool("subscribe", false, "receive copies of broadcasts")
	c.Flags().StringSliceVar(&senders, "from", nil,
		"the only processes that may send it, by their names in \"dfsctl deadlock check\"")
	lent := c.Flags().Bool("lent", false,
		"expect no new message, only one that another process has received and will return")
	ownerName := c.Flags().String("as", "",
		"this process's name in \"dfsctl deadlock check\" (default: this machine's name and the pid)")
	count := c.Flags().Int("count", 0, "with --subscribe: exit after this many messages")

	c.RunE = func(c *cobra.Command, args []string) (err error) {
		req := control.QueueAsk{Name: args[0], Subscribe: *subscribe, From: senders, Lent: *lent}
		req.Timeout, err = parseOptionalDuration(*timeout)
		if err != nil {
			return err
		}

		// In the request, 0 would mean for ever, so an explicit --timeout 0 is sent as a negative time.
		if *timeout != "" && req.Timeout == 0 {
			req.Timeout = -1
		}
		req.Visible, err = parseOptionalDuration(*visible)
		if err != nil {
			return err
		}

		command := args[1:]
		if len(command) > 0 || *subscribe {
			req.Hold = &control.Hold{PID: os.Getpid(), Owner: *ownerName}
		} else if len(senders) > 0 || *lent || *ownerName != "" {
			req.Hold = &control.Hold{PID: os.Getppid(), Owner: *ownerName}
		}

		for n := 1; ; n++ {
			if err := receiveOne(c, req, command, *ack || *subscribe); err != nil || !*subscribe || n == *count {
				if *subscribe && c.Context().Err() != nil {
					return nil
				}
				return err
			}
		}
	}
	return c
}

func receiveOne(c *cobra.Command, req control.QueueAsk, command []string, ack bool) error {
	message, err := callPlane[control.Message](c, "queue/receive", req)
	if err != nil {
		return addQueueHint(err)
	}

	settle := func(verb string) error {
		_, err := callPlaneUncancelled[control.Done](c, "queue/"+verb,
			control.QueueAsk{Name: req.Name, Receipt: message.Receipt})
		return addQueueHint(err)
	}

	if len(command) > 0 {
		err := runCommand(c, command, bytes.NewReader(message.Raw()), fmt.Sprintf("DFS_MESSAGE=%d", message.Number))
		if err != nil {
			if settleErr := settle("back"); settleErr != nil {
				cli.PrintError(c.ErrOrStderr(), "dfsctl", settleErr)
			}
			return err
		}
		return settle("ack")
	}

	if cli.WantsJSON(c) {
		err = json.NewEncoder(c.OutOrStdout()).Encode(message)
	} else {
		if !ack {
			fmt.Fprintf(c.ErrOrStderr(), "receipt %d\n", message.Receipt)
		}
		printRaw(c.OutOrStdout(), message.Raw())
	}
	if err == nil && ack {
		err = settle("ack")
	}
	return err
}

func queueSettleCmd(verb, short string) *cobra.Command {
	c := &cobra.Command{
		Use:               verb + " NAME RECEIPT",
		Short:             short + "; exit code 7 if the receipt is no longer valid",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeQueue,
	}
	visible := new(string)
	if verb == "extend" {
		visible = human.Duration.Flag(c.Flags(), "visible", "", "how much more time (default: the queue's)")
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		receipt, err := strconv.ParseUint(args[1], 10, 64)
		if err != nil {
			return fault.New("queue "+verb, fault.Invalid, "%q is not a receipt, which is a number", args[1])
		}
		d, err := parseOptionalDuration(*visible)
		if err != nil {
			return err
		}

		doc, err := callPlane[control.Done](c, "queue/"+verb,
			control.QueueAsk{Name: args[0], Receipt: receipt, Visible: d})
		if err != nil {
			return addQueueHint(err)
		}
		past := map[string]string{"ack": "acknowledged", "back": "given back", "extend": "extended"}[verb]
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintln(w, past) })
	}
	return c
}

func queuePeekCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "peek NAME",
		Short:             "show the next messages without receiving them",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeQueue,
	}
	limit := c.Flags().Uint64("limit", 10, "maximum number of messages")
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.QueueInfo](c, "queue/peek", control.QueueAsk{Name: args[0], Limit: *limit})
		if err != nil {
			return addQueueHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) {
			fmt.Fprintf(w, "%s has %s ready, %d in flight\n", doc.Name, plural.Count(doc.Ready, "message", "messages"),
				doc.InFlight)
			if len(doc.Messages) > 0 {
				fmt.Fprintln(w, "MESSAGE\tSENT\tDELIVERED\tKEY\tTEXT")
			}
			for _, m := range doc.Messages {
				fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%s\n", m.Number, m.Sent.Local().Format(time.DateTime), m.Tries,
					orDash(m.Key), abbreviateValue(m.Raw()))
			}
		})
	}
	return c
}

func queueListCmd() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "list all queues", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return callAndPrint(c, "queue/list", struct{}{}, func(w io.Writer, d control.Queues) {
			fmt.Fprintln(w, "QUEUE\tREADY\tIN FLIGHT\tMAX\tSENT\tSUBSCRIBERS\tDEAD LETTERS")
			for _, q := range d.Queues {
				dead := "-"
				if q.Dead != "" {
					dead = fmt.Sprintf("%s, after %d", q.Dead, q.Tries)
				}
				fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%s\n", q.Name, q.Ready, q.InFlight, q.Max, q.Sent,
					q.Subscribers, dead)
			}
		})
	}
	return c
}

func queueDeleteCmd() *cobra.Command {
	c := &cobra.Command{
		Use:               "remove NAME",
		Short:             "remove a queue; exit code 7 while it has messages",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeQueue,
	}
	force := c.Flags().Bool("force", false, "delete its messages too")
	c.RunE = func(c *cobra.Command, args []string) error {
		doc, err := callPlane[control.Done](c, "queue/delete", control.QueueAsk{Name: args[0], Force: *force})
		if fault.KindOf(err) == fault.Conflict {
			err = cli.Hint(err, "dfsctl queue peek %s; or --force", args[0])
		}
		if err != nil {
			return addQueueHint(err)
		}
		return cli.PrintResult(c, doc, func(w io.Writer) { fmt.Fprintf(w, "deleted %s\n", args[0]) })
	}
	return c
}
