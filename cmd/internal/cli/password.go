package cli

import (
	"bytes"
	"context"
	"io"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"dfs/net/fault"
)

// PromptPassword asks for a password that is not shown. Standard input must be a terminal.
func PromptPassword(ctx context.Context, c *cobra.Command, op, question string, askTwice bool) ([]byte, error) {
	tty := TerminalOf(c.InOrStdin())
	oldState, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return nil, fault.WrapKind("terminal", fault.Other, err)
	}
	defer term.Restore(int(tty.Fd()), oldState)

	screen := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{tty, c.ErrOrStderr()}, "")
	readPassword := func(prompt string) []byte {
		answer := make(chan string, 1)
		go func() { // ends with the answer, or with the process
			text, _ := screen.ReadPassword(prompt) // empty after Ctrl-C
			answer <- text
		}()
		select {
		case text := <-answer:
			return []byte(text)
		case <-ctx.Done():
			return nil
		}
	}

	password := readPassword(question)
	switch {
	case len(password) == 0:
		return nil, Hint(fault.New(op, fault.Invalid, "no password was given"), "try again")
	case askTwice && !bytes.Equal(password, readPassword("once more: ")):
		return nil, Hint(fault.New(op, fault.Invalid, "the two passwords differ"), "try again")
	}
	return password, nil
}
