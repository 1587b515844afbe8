package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

const (
	answerMax       = 4096 // bytes; a terminal has no longer lines
	exitInterrupted = 130  // the exit code after Ctrl-C, as in shells
)

// dialogue takes answers from the flags, the terminal and the defaults, in this order.
type dialogue struct {
	ctx         context.Context
	out, errOut io.Writer
	tty         *os.File // nil: nobody is asked
	dryRun      bool
	flagAnswers map[*question]string
	usedFlags   map[*question]bool
}

var _ answerer = (*dialogue)(nil)

// newDialogue parses all flags, so that a wrong one stops setup before its first change.
func newDialogue(c *cobra.Command) (*dialogue, error) {
	d := &dialogue{
		ctx:         c.Context(),
		out:         c.OutOrStdout(),
		errOut:      c.ErrOrStderr(),
		flagAnswers: map[*question]string{},
		usedFlags:   map[*question]bool{},
	}
	d.dryRun, _ = c.Flags().GetBool("dry-run")
	unattended, _ := c.Flags().GetBool("yes")
	if in, ok := c.InOrStdin().(*os.File); ok && cli.IsTerminal(in) && !unattended {
		d.tty = in
	} else if !unattended && !d.dryRun {
		return nil, cli.Hint(invalidError("there is no terminal for its questions"),
			"add --dry-run to see the plan, and then --yes to run it")
	}

	for _, q := range questions {
		if !c.Flags().Changed(q.flag) {
			continue
		}
		text, err := c.Flags().GetString(q.flag)
		if q.secret {
			text, err = readSecret(text, c.InOrStdin())
		}
		if err == nil && text == "" {
			err = invalidError("it is empty")
		}
		if err == nil {
			d.flagAnswers[q], err = q.parse(text)
		}
		if err != nil {
			return nil, fault.Wrap("--"+q.flag, err)
		}
	}

	if d.flagAnswers[joinQuestion] == no && d.flagAnswers[tokenQuestion] != "" {
		return nil, invalidError("--join no and --token-file exclude each other")
	}
	return d, nil
}

// readSecret does not repeat the name in its errors, because people give the secret itself by mistake.
func readSecret(name string, in io.Reader) (string, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", invalidError("it must name a file that you can read, or be - for standard input")
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, answerMax+1))
	if err != nil || len(text) > answerMax {
		return "", invalidError("it must name a text of at most %d bytes", answerMax)
	}
	return strings.TrimSpace(strings.TrimPrefix(string(text), "\uFEFF")), nil
}

func (d *dialogue) isInteractive() bool { return d.tty != nil }

func (d *dialogue) flagAnswer(q *question) string {
	d.usedFlags[q] = true
	return d.flagAnswers[q]
}

func (d *dialogue) printLine(format string, args ...any) {
	fmt.Fprintln(d.out, cli.PrintableText(fmt.Sprintf(format, args...)))
}

func (d *dialogue) answer(p questionWithDefault) (text string, explicit bool, err error) {
	if p.check == nil {
		p.check = func(string) error { return nil }
	}
	if given := d.flagAnswer(p.question); given != "" || !d.isInteractive() {
		if text = cmp.Or(given, p.defaultAnswer); text == "" {
			return "", false, invalidError("--%s is needed (%s)", p.flag, p.usage)
		}
		return text, given != "", p.check(text)
	}

	line := "\n" + p.text + " "
	if p.defaultAnswer != "" {
		line += "[" + p.defaultAnswer + "] "
	}

	// After a wrong answer, only the last line of the question is repeated.
	for ; ; line = line[strings.LastIndex(line, "\n")+1:] {
		typed, err := d.readLine(line)
		if err != nil {
			return "", false, err
		}
		text = p.defaultAnswer
		if typed != "" {
			text, err = p.parse(typed)
		} else if text == "" {
			err = invalidError("this question needs an answer")
		}

		if err == nil {
			err = p.check(text)
		}
		if err == nil {
			return text, typed != "", nil
		}
		d.printLine("%s", strings.TrimPrefix(fault.Text(err), "setup: "))
	}
}

// readLine prints a question and reads the answer. A terminal gives one line to each read, so nothing is taken from
// the commands that read it later.
func (d *dialogue) readLine(question string) (string, error) {
	fmt.Fprint(d.out, cli.PrintableText(question))
	lineCh := make(chan []byte, 1)
	go func() { // ends with the line, or with the process
		line := make([]byte, answerMax)
		n, _ := d.tty.Read(line)
		lineCh <- line[:n]
	}()
	select {
	case line := <-lineCh:
		if len(line) > 0 { // otherwise Ctrl-D, or the terminal is gone
			return strings.TrimSpace(string(line)), nil
		}
	case <-d.ctx.Done():
	}
	fmt.Fprintln(d.out)
	return "", stoppedError("interrupted", exitInterrupted)
}

func stoppedError(why string, code int) error {
	return cli.Hint(cli.WithExitCode(errors.New("setup: "+why), code), "run it again at any time")
}

func (d *dialogue) showPlan(steps []planStep, isLastPlan bool) {
	d.printLine("\nThe plan:")
	for i, s := range steps {
		if i == 0 || s.reason != steps[i-1].reason {
			d.printLine("  # %s", s.reason)
		}
		d.printLine("  %s", s)
	}
	if !isLastPlan {
		d.printLine("The remaining questions depend on the result.")
	}
}

// confirm returns an error unless the plan may run.
func (d *dialogue) confirm() error {
	if d.isInteractive() {
		discardInput(d.tty) // one Enter too many must not run a plan
	}
	text, _, err := d.answer(questionWithDefault{&question{parse: parseSwitch}, "Run these commands?", yes, nil})
	if err == nil && text != yes {
		return stoppedError("the plan was not run", cli.Refused)
	}
	return err
}

func (d *dialogue) warnOfUnusedFlags() {
	for _, q := range questions {
		if d.flagAnswers[q] != "" && !d.usedFlags[q] {
			fmt.Fprintf(d.errOut, "note: --%s had no effect, because its question does not arise here\n", q.flag)
		}
	}
}
