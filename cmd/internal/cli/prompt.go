package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Prompt asks a question and returns the line that the user types. ok is false after Ctrl-D, or if ctx ends first.
// Standard input must be a terminal.
func Prompt(ctx context.Context, c *cobra.Command, question string) (answer string, ok bool) {
	tty := TerminalOf(c.InOrStdin())
	fmt.Fprint(c.ErrOrStderr(), question, " ")
	typed := make(chan string, 1)
	go func() { // ends with the line, or with the process
		line, _ := bufio.NewReader(tty).ReadString('\n') // empty after Ctrl-D
		typed <- line
	}()

	select {
	case line := <-typed:
		if line != "" {
			return strings.TrimSpace(line), true
		}
	case <-ctx.Done():
	}
	fmt.Fprintln(c.ErrOrStderr())
	return "", false
}
