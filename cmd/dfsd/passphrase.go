package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"golang.org/x/text/unicode/norm"

	"dfs/cluster/identity/keylock"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// passphrasePrompter asks for passphrases on a terminal, which shows no typed character from the first question until
// restore. If standard input is no terminal, it reads lines from there.
type passphrasePrompter struct {
	ctx        context.Context
	in         io.Reader
	out        io.Writer
	tty        *os.File // nil: standard input is no terminal
	savedState *term.State
	screen     *term.Terminal
}

func newPassphrasePrompter(c *cobra.Command) *passphrasePrompter {
	prompter := &passphrasePrompter{ctx: c.Context(), in: c.InOrStdin(), out: c.ErrOrStderr()}
	if f, ok := prompter.in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		prompter.tty = f
	}
	return prompter
}

// restore restores the terminal. It may be called again.
func (p *passphrasePrompter) restore() {
	if p.savedState != nil {
		term.Restore(int(p.tty.Fd()), p.savedState)
		p.savedState = nil
	}
}

// ask asks for one passphrase with several prompts, or reads a line.
func (p *passphrasePrompter) ask(prompts ...string) (s unlockSecret, err error) {
	var text string
	if p.tty != nil {
		text, err = p.askHidden(prompts)
	} else {
		text, err = readLine(p.in)
	}
	if err != nil {
		return s, err
	}
	return passphraseSecret(text)
}

// newPassphrasePrompts has the prompts for a new passphrase.
var newPassphrasePrompts = []string{"new passphrase: ", "once more: "}

func passphraseSecret(text string) (unlockSecret, error) {
	if text == "" {
		return unlockSecret{}, cli.Hint(fault.New("unlock", fault.Invalid, "no passphrase was given"),
			"type it, or write it to standard input")
	}
	return unlockSecret{kind: keylock.Passphrase, text: []byte(text), source: "this passphrase"}, nil
}

// open returns the key of slots. Keyboards encode accents in two ways, and a slot has the one in which its passphrase
// was first typed, so open tries both.
func (s unlockSecret) open(slots keylock.Slots) (keylock.Key, error) {
	k, err := slots.Open(s.text)
	for _, form := range []norm.Form{norm.NFC, norm.NFD} {
		if err != nil && utf8.Valid(s.text) && !form.IsNormal(s.text) {
			k, err = slots.Open(form.Bytes(s.text))
		}
	}
	return k, err
}

// askHidden asks on the terminal. All answers must be the same. It also returns when the context ends.
func (p *passphrasePrompter) askHidden(prompts []string) (text string, err error) {
	if p.savedState == nil {
		p.savedState, err = term.MakeRaw(int(p.tty.Fd()))
		if err != nil {
			return "", fault.WrapKind("terminal", fault.Other, err)
		}
		p.screen = term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{p.tty, p.out}, "")
	}

	answered := make(chan error, 1)
	answers := make([]string, len(prompts))
	go func() { // ends with the answers, or with the process, which ends when the context does
		var err error
		for i := 0; i < len(prompts) && err == nil; i++ {
			answers[i], err = p.screen.ReadPassword(prompts[i])
		}
		answered <- err
	}()
	select {
	case err = <-answered:
	case <-p.ctx.Done():
		return "", fault.WrapKind("passphrase", fault.Canceled, p.ctx.Err())
	}

	switch {
	case errors.Is(err, io.EOF): // Ctrl-C or Ctrl-D
		return "", nil
	case err != nil:
		return "", fault.WrapKind("terminal", fault.Other, err)
	case slices.ContainsFunc(answers, func(a string) bool { return a != answers[0] }):
		return "", cli.Hint(fault.New("unlock", fault.Invalid, "the two passphrases differ"), "try again")
	}
	return answers[0], nil
}

// readPassphrases reads all of standard input: one passphrase a line, and at most as many as are wanted. The names of
// the wanted ones are for the error.
func readPassphrases(in io.Reader, wanted ...string) (secrets []unlockSecret, err error) {
	text, err := io.ReadAll(io.LimitReader(in, int64(len(wanted)*lineMax+1)))
	if err != nil {
		return nil, fault.WrapKind("standard input", fault.Other, err)
	}
	lines := strings.Split(string(keylock.Trim(text)), "\n")
	if len(lines) > len(wanted) || len(text) > len(wanted)*lineMax {
		return nil, cli.Hint(fault.New("lock", fault.Invalid, "standard input has more than %s",
			strings.Join(wanted, " and ")), "write one line for each: %s", strings.Join(wanted, ", then "))
	}

	for _, line := range lines {
		s, err := passphraseSecret(string(keylock.Trim([]byte(line))))
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, s)
	}
	return secrets, nil
}

// readLine reads a line of at most lineMax bytes, and nothing after it, because another line may be for somebody else.
func readLine(in io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); len(line) < lineMax; {
		n, err := in.Read(b)
		if (n == 1 && b[0] == '\n') || errors.Is(err, io.EOF) {
			return string(keylock.Trim(line)), nil
		}
		if err != nil {
			return "", fault.WrapKind("standard input", fault.Other, err)
		}
		line = append(line, b[:n]...)
	}
	return "", fault.New("standard input", fault.Invalid, "a line of more than %d bytes", lineMax)
}

// secretChangeText tells which secret of a lock a command has set.
func secretChangeText(before keylock.Slots, s unlockSecret) string {
	if slices.Contains(before.Methods(), s.kind) {
		return fmt.Sprintf("%s changed", s.kind)
	}
	return fmt.Sprintf("%s set", s.kind)
}
